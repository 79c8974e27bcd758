package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// Tablespace is a tablespace outside the data directory of the node that reports it. In-place
// tablespaces (allow_in_place_tablespaces) are copied as part of the data directory.
type Tablespace struct {
	OID      uint32
	Name     string
	Location string // Location is the result of pg_tablespace_location.
	Bytes    int64  // Bytes is the size, or 0 if the role is not allowed to read it.
}

// DirContents classifies the files in a directory by the node that they belong to.
type DirContents int

const (
	NoFiles    DirContents = iota // NoFiles means that the directory is missing or empty.
	OwnFiles                      // OwnFiles means that the node's data directory links to the directory.
	OtherFiles                    // OtherFiles means that the files may belong to another server.
)

// TablespaceDir is the directory on the node for one of the source's tablespaces.
type TablespaceDir struct {
	Tablespace
	Path       string
	LinkedPath string // LinkedPath is where the node's data directory currently has this tablespace, or "".
	Contents   DirContents
	IsSymlink  bool // IsSymlink is set if Path is a symbolic link, which a rename would replace.
	InPlace    bool // InPlace is set if Path must be swapped in place (host.NeedsInPlaceSwap).
	Volume     volume
	Leftovers  []string
}

// volume is the file system that contains a directory, or that would contain it.
type volume struct {
	device string // device is "" if it could not be determined.
	free   int64  // free is in bytes.
}

func queryTablespaces(ctx context.Context, conn *pgx.Conn) ([]Tablespace, error) {
	rows, err := conn.Query(ctx, sql.Tablespaces)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Tablespace])
}

// planTablespaceDirs chooses a directory for each of the source's tablespaces. It prefers the
// configured mapping, then the node's existing directory, and then the source's own path.
func (e *Engine) planTablespaceDirs(ctx context.Context, p *jobPlan) error {
	t, h := p.facts.Target, p.instance.Host()
	links, err := tablespaceLinks(ctx, h, p.node.DataDirectory)
	if err == nil {
		err = addInterruptedLinks(h, p.node.DataDirectory, links)
	}
	if err != nil {
		return fmt.Errorf("node %d: could not read the tablespace links: %w", p.node.ID, err)
	}
	if t.Directory == DirMissing && links[walOID] == "" && p.profile.WAL != "" { // The link was lost with the data directory.
		links[walOID] = p.profile.WAL
	}
	for _, s := range p.facts.SourceServer.Tablespaces {
		tablespaceDir, err := inspectTablespaceDir(ctx, h, e.chooseTablespaceDir(p.node.ID, s, links), links)
		if err != nil {
			return fmt.Errorf("node %d: tablespace %s: %w", p.node.ID, s.Name, err)
		}
		t.TablespaceDirs = append(t.TablespaceDirs, tablespaceDir)
	}
	t.Links = links
	return addWALDir(ctx, h, t)
}

// walOID stands for pg_wal among the links of a data directory, if pg_wal is a symbolic link or a mount
// point. A rebuild swaps that directory like a tablespace. No real tablespace has this OID.
const walOID = 0

// addWALDir adds the external pg_wal directory to the directories to swap. It skips a directory that is
// itself a symbolic link, and the WAL then goes into the data directory.
func addWALDir(ctx context.Context, h host.Host, t *Target) error {
	path := t.Links[walOID]
	if path == "" {
		return nil
	}
	tablespaceDir, err := inspectTablespaceDir(ctx, h, TablespaceDir{Tablespace: Tablespace{OID: walOID, Name: "pg_wal"}, Path: path, LinkedPath: path}, t.Links)
	if err != nil {
		return fmt.Errorf("pg_wal: %w", err)
	}
	if !tablespaceDir.IsSymlink {
		t.TablespaceDirs = append(t.TablespaceDirs, tablespaceDir)
	}
	return nil
}

func (e *Engine) chooseTablespaceDir(node cluster.NodeID, s Tablespace, links map[uint32]string) TablespaceDir {
	tablespaceDir := TablespaceDir{Tablespace: s, Path: s.Location, LinkedPath: links[s.OID]}
	if tablespaceDir.LinkedPath != "" {
		tablespaceDir.Path = tablespaceDir.LinkedPath
	}
	if e.cfg.TablespaceMapping != nil {
		if to, ok := e.cfg.TablespaceMapping(node)[s.Location]; ok {
			tablespaceDir.Path = filepath.Clean(to)
		}
	}
	return tablespaceDir
}

// tablespaceLinks returns the targets of the links in a data directory's pg_tblspc by OID, and the
// external pg_wal directory under walOID.
func tablespaceLinks(ctx context.Context, h host.Host, dataDirectory string) (map[uint32]string, error) {
	links := map[uint32]string{}
	if walDir := filepath.Join(dataDirectory, "pg_wal"); host.IsMountPoint(ctx, h, walDir) {
		links[walOID] = walDir
	}
	dir := filepath.Join(dataDirectory, "pg_tblspc")
	if exists, err := h.Exists(dir); err != nil || !exists {
		return links, err
	}
	out, err := h.Run(ctx, host.Command{Path: "find", Args: []string{dir, "-mindepth", "1", "-maxdepth", "1", "-type", "l", "-printf", `%f %l\0`}})
	for item := range strings.SplitSeq(string(out), "\x00") {
		name, to, _ := strings.Cut(item, " ")
		if oid, err := strconv.ParseUint(name, 10, 32); err == nil {
			links[uint32(oid)] = filepath.Clean(to)
		}
	}
	if err != nil {
		return links, err
	}
	out, err = h.Run(ctx, host.Command{Path: "find", Args: []string{dataDirectory + "/", "-maxdepth", "1", "-name", "pg_wal", "-type", "l", "-printf", `%l`}})
	if to := string(out); filepath.IsAbs(to) {
		links[walOID] = filepath.Clean(to)
	}
	return links, err
}

// addInterruptedLinks adds the links of a data directory that an interrupted swap has moved aside.
func addInterruptedLinks(h host.Host, dataDirectory string, links map[uint32]string) error {
	copies, err := unfinishedCopies(h, dataDirectory)
	for _, path := range copies {
		j, err := workdir{host: h, path: path}.readJournal()
		if err != nil {
			return err
		}
		for _, sw := range j.Tablespaces {
			if links[sw.OID] == "" && j.SwapStarted {
				links[sw.OID] = sw.Path
			}
		}
	}
	return err
}

// inspectTablespaceDir inspects the directory and the free space next to it.
func inspectTablespaceDir(ctx context.Context, h host.Host, p TablespaceDir, links map[uint32]string) (_ TablespaceDir, err error) {
	if p.Contents, err = classifyContents(h, p.Path, links); err != nil {
		return p, err
	}
	if p.IsSymlink, err = isLink(h, p.Path); err != nil {
		return p, err
	}
	if p.Leftovers, err = host.PathsWithSuffix(h, p.Path, oldSuffix); err != nil {
		return p, err
	}
	p.InPlace = host.NeedsInPlaceSwap(ctx, h, p.Path)
	p.Volume, err = volumeOf(ctx, h, filepath.Dir(host.SwapPrefix(p.Path, p.InPlace)))
	return p, err
}

func classifyContents(h host.Host, path string, links map[uint32]string) (DirContents, error) {
	entries, err := host.Contents(h, path)
	if len(entries) == 0 {
		return NoFiles, err
	}
	for _, to := range links {
		if to == path {
			return OwnFiles, err
		}
	}
	return OtherFiles, err
}

func volumeOf(ctx context.Context, h host.Host, path string) (volume, error) {
	const script = `at=$1
while [ ! -e "$at" ] && [ "$at" != / ]; do at=$(dirname -- "$at"); done
exec stat -c %d -- "$at"`
	free, err := h.FreeSpace(path)
	v := volume{free: int64(min(free, 1<<62))}
	if out, err := h.Run(ctx, host.Command{Path: "sh", Args: []string{"-c", script, "pgherd", path}}); err == nil {
		v.device = strings.TrimSpace(string(out))
	}
	return v, err
}

// linkTablespace points the data directory's link for a tablespace, or for pg_wal, at path.
func linkTablespace(ctx context.Context, h host.Host, dir string, oid uint32, path string) error {
	name := filepath.Join(dir, "pg_tblspc", strconv.FormatUint(uint64(oid), 10))
	if oid == walOID {
		name = filepath.Join(dir, "pg_wal")
	}
	_, err := h.Run(ctx, host.Command{Path: "sh", Args: []string{"-c", `ln -sfn -- "$1" "$2" && sync -- "$(dirname -- "$2")"`, "pgherd", path, name}})
	return err
}
