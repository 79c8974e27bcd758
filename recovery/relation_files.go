package recovery

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/host"
)

// WAL replay does not notice that a node has lost a relation file. It creates a new file with only the
// pages that happen to be written, and the rest of the table disappears without an error. The preflight
// therefore asks the primary which files the node had at its latest checkpoint: those whose pg_class
// rows were committed by then. Replay creates any later files. Mapped catalogs are skipped, because
// their pg_class rows do not name their files.
//
// A row that looks newer proves nothing, because it may have been updated, or have been frozen before the
// transaction IDs wrapped around. Its file is judged by its first block, as in truncated_files.go. A database
// whose row looks newer is skipped unless the node has it, because its rows may be as old as its template's.

// catalogItem is the name of a database, or the path of a relation file.
type catalogItem struct {
	Name string
	Old  bool // Old is set if the item is certain to have existed at the node's latest checkpoint.
}

func queryCatalogItems(ctx context.Context, conn *pgx.Conn, query string, l *WALState) ([]catalogItem, error) {
	rows, err := conn.Query(ctx, query, l.OldestActiveXID)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[catalogItem])
}

// findDamagedFiles finds the relation files that are missing or truncated on the node. It skips
// databases that the monitor user cannot connect to.
func (e *Engine) findDamagedFiles(ctx context.Context, p *jobPlan) error {
	t := p.facts.Target
	if t.WAL == nil || p.facts.Options.Procedure == Rebuild {
		return nil
	}
	var databases []catalogItem
	err := e.withConn(ctx, p.primary, func(conn *pgx.Conn) (err error) {
		databases, err = queryCatalogItems(ctx, conn, sql.DatabaseAges, t.WAL)
		return err
	})
	for _, database := range databases {
		if err = e.findDamagedFilesIn(ctx, p, database); err != nil {
			break
		}
	}
	return err
}

func (e *Engine) findDamagedFilesIn(ctx context.Context, p *jobPlan, database catalogItem) error {
	t, h := p.facts.Target, p.instance.Host()
	err := e.withDatabaseConn(ctx, p.primary, database.Name, func(conn *pgx.Conn) error {
		if !database.Old {
			var catalog string
			if err := conn.QueryRow(ctx, sql.CatalogFile).Scan(&catalog); err != nil {
				return err
			}
			if exists, err := h.Exists(filepath.Join(p.node.DataDirectory, filepath.Dir(catalog))); err != nil || !exists {
				return err
			}
		}
		files, err := queryCatalogItems(ctx, conn, sql.RelationFiles, t.WAL)
		if err != nil {
			return err
		}
		return e.addDamagedFiles(ctx, p, files)
	})
	if errors.As(err, new(*pgconn.PgError)) {
		return nil
	}
	return err
}

// addDamagedFiles records which of the files are missing or truncated. It connects to the monitor user's own
// database, where that user was granted the file access function. The function can read the files of
// any database.
func (e *Engine) addDamagedFiles(ctx context.Context, p *jobPlan, files []catalogItem) error {
	t := p.facts.Target
	sizes, err := fileSizes(p.instance.Host(), p.node.DataDirectory, files)
	if err != nil {
		return err
	}
	var doubtful []string
	for _, f := range files {
		if _, exists := sizes[f.Name]; f.Old && !exists {
			t.MissingFiles = append(t.MissingFiles, f.Name)
		} else {
			doubtful = append(doubtful, f.Name)
		}
	}
	shared := min(t.WAL.RedoLSN, findDivergence(p.facts.PrimaryServer, t.WAL).lsn)
	return e.withConn(ctx, p.primary, func(conn *pgx.Conn) error {
		short, err := queryTruncatedFiles(ctx, conn, doubtful, sizes, shared)
		for _, path := range short {
			if _, exists := sizes[path]; exists {
				t.TruncatedFiles = append(t.TruncatedFiles, path)
			} else {
				t.MissingFiles = append(t.MissingFiles, path)
			}
		}
		return err
	})
}

// fileSizes returns the size in bytes of every file in the directories of files, which are relative to
// dir. It reads each directory only once, because there may be many files and the host may be remote.
func fileSizes(h host.Host, dir string, files []catalogItem) (map[string]int64, error) {
	sizes := map[string]int64{}
	visited := map[string]bool{}
	for _, f := range files {
		sub := filepath.Dir(f.Name)
		if visited[sub] {
			continue
		}
		visited[sub] = true
		entries, err := h.ReadDir(filepath.Join(dir, sub))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			if info, err := e.Info(); err == nil { // An error means that the file was just removed.
				sizes[filepath.Join(sub, e.Name())] = info.Size()
			}
		}
	}
	return sizes, nil
}
