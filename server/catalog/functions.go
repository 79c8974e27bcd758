package catalog

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// ReadState caches what has been read of a database's catalog, so that the next read fetches
// only what has changed.
type ReadState struct {
	position    cluster.Token             // position is the primary's WAL position at the end of the last read.
	systemID    string                    // systemID identifies the cluster of the last read.
	database    string                    // database identifies the database of the last read, by its OID.
	functions   map[int64]*cachedFunction // functions is keyed by the function's OID.
	views       map[int64]*cachedView     // views is keyed by the OID of the view's rule.
	unreadViews int                       // unreadViews is the number of views that remain to be read.
	// helperSlots holds one element for each extra connection that reads views, in any database. If it
	// is nil, no extra connections are used.
	helperSlots chan struct{}
}

// cachedFunction holds the analysis of one version of a function's source.
type cachedFunction struct {
	version  string
	effects  sqlparse.SideEffects
	mentions []string // mentions holds the words of the source, each once.
	language string
	library  string // library is the library of a C function, without directory and suffix.
}

// beginRead is called before a read, and recordPosition after it. beginRead clears the cache if the name
// now stands for another database, or if a failover may have lost what was read. The same row version may
// then belong to a different row.
func (s *ReadState) beginRead(snap *cluster.Snapshot, found Fingerprint) {
	database, _, _ := strings.Cut(found.Code, " ")
	if _, survives := snap.TranslateToken(s.position, false); !survives || s.functions == nil || s.systemID != snap.SystemID || s.database != database {
		*s = ReadState{systemID: snap.SystemID, database: database, functions: map[int64]*cachedFunction{}, helperSlots: s.helperSlots}
	}
	s.position = cluster.Token{Epoch: snap.Epoch, LSN: cluster.MaxLSN}
}

// recordPosition stores the primary's current WAL position, which covers everything that s has cached.
func (s *ReadState) recordPosition(ctx context.Context, conn *pgconn.PgConn) error {
	position, err := queryValue[string](ctx, conn, sql.Position)
	if err != nil {
		return err
	}
	s.position.LSN, err = cluster.ParseLSN(position)
	return err
}

// functionRow is a row of sql.CatalogFunctions.
type functionRow struct {
	oid         int64
	version     string
	inExtension bool // inExtension is set if the function belongs to an extension.
	routing.CatalogFunction
}

func scanFunction(row pgx.CollectableRow) (f functionRow, err error) {
	err = row.Scan(&f.oid, &f.version, &f.Schema, &f.Name.Name, &f.Volatile, &f.BuiltIn, &f.Event, &f.NotCallable, &f.Immutable, &f.inExtension)
	// The SQL analysis treats such a name as built in, because newer PostgreSQL versions have the
	// function.
	f.BuiltIn = f.BuiltIn || sqlparse.OnlyReads(f.Name.Name)
	return f, err
}

// readFunctions reads the database's functions and the analysis of their sources into d, and the expressions
// that have session side effects.
func (s *ReadState) readFunctions(ctx context.Context, conn *pgconn.PgConn, d *routing.Database) error {
	rows, err := queryRows(ctx, conn, sql.CatalogFunctions, scanFunction)
	if err != nil {
		return err
	}
	if err := s.readSources(ctx, conn, rows); err != nil {
		return err
	}
	mentions := s.mentionsByName(rows)
	for _, f := range rows {
		known := s.functions[f.oid]
		if known != nil { // A missing function was dropped during the read.
			f.SideEffects = known.effects
		}
		f.Mentions = mentions[f.Name.Name]
		f.Trusted, f.Opaque = known.trust(f.Volatile, f.inExtension)
		d.Functions = append(d.Functions, f.CatalogFunction)
	}
	d.Expressions, err = s.readExpressions(ctx, conn)
	return err
}

// trust returns the fields Trusted and Opaque of routing.CatalogFunction. f is nil for a function
// that was dropped while the catalog was read.
func (f *cachedFunction) trust(volatile, inExtension bool) (trusted, opaque bool) {
	if f == nil {
		return false, true
	}
	switch f.language {
	case "sql", "plpgsql":
		return false, false
	case "internal":
		return inExtension && !volatile, false
	case "c":
		// In pg_trgm, only the volatile set_limit changes the session.
		known := isKnownLibrary(f.library) || f.library == "pg_trgm"
		return known && !volatile, !known && volatile
	}
	return false, true
}

// sourceBatchSize is the number of function sources that one query fetches.
const sourceBatchSize = 500

// readSources reads the sources of new and changed functions, and drops deleted functions from the
// cache.
func (s *ReadState) readSources(ctx context.Context, conn *pgconn.PgConn, rows []functionRow) error {
	before, missing := s.functions, map[int64]*functionRow{}
	s.functions = make(map[int64]*cachedFunction, len(rows))
	for i := range rows {
		f := &rows[i]
		if known := before[f.oid]; known != nil && known.version == f.version {
			s.functions[f.oid] = known
		} else {
			missing[f.oid] = f
		}
	}
	var batch []string
	for oid := range missing {
		if batch = append(batch, strconv.FormatInt(oid, 10)); len(batch) == sourceBatchSize {
			if err := s.readSourceBatch(ctx, conn, batch, missing); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}
	return s.readSourceBatch(ctx, conn, batch, missing)
}

func (s *ReadState) readSourceBatch(ctx context.Context, conn *pgconn.PgConn, oids []string, rows map[int64]*functionRow) error {
	if len(oids) == 0 {
		return nil
	}
	_, err := queryRows(ctx, conn, sql.CatalogSources, func(row pgx.CollectableRow) (none struct{}, err error) {
		var oid int64
		var language, source string
		if err = row.Scan(&oid, &language, &source); err == nil {
			f := rows[oid]
			s.functions[oid] = newCachedFunction(f, language, source)
		}
		return none, err
	}, arrayLiteral(oids))
	return err
}

func arrayLiteral(oids []string) string { return "{" + strings.Join(oids, ",") + "}" }

// newCachedFunction analyzes the source of a function. For a C function, source is the path of its
// library.
func newCachedFunction(row *functionRow, language, source string) *cachedFunction {
	f := &cachedFunction{version: row.version, language: unique.Make(language).Value()}
	if language != "c" {
		f.analyzeSource(source, row.Volatile)
		return f
	}
	f.library, _, _ = strings.Cut(strings.TrimSuffix(path.Base(source), ".so"), "-")
	f.effects = librarySideEffects(f.library, row.Volatile)
	return f
}

func (f *cachedFunction) analyzeSource(source string, volatile bool) {
	seen := map[string]struct{}{}
	f.effects = sqlparse.SideEffectsOfFunction(f.language, source, volatile, func(word string) {
		if _, again := seen[word]; !again {
			seen[word] = struct{}{}
			f.mentions = append(f.mentions, unique.Make(word).Value()) // Interning lets the source be freed.
		}
	})
}

// librarySideEffects returns the possible session side effects of a C function. A function may do
// anything, unless it is declared non-volatile or belongs to a library that is known to leave no state.
func librarySideEffects(name string, volatile bool) sqlparse.SideEffects {
	switch {
	case name == "tablefunc": // The crosstab functions run a query.
		return sqlparse.SideEffects{State: sqlparse.StateQueryable | sqlparse.StateDynamic}
	case isKnownLibrary(name) || !volatile:
		return sqlparse.SideEffects{}
	}
	return sqlparse.SideEffects{State: sqlparse.StateQueryable | sqlparse.StateLocks}
}

// isKnownLibrary reports whether a library is known to leave no state in a session.
func isKnownLibrary(name string) bool {
	switch name {
	case "_int", "adminpack", "amcheck", "bloom", "btree_gin", "btree_gist", "citext", "cube", "dict_int", "dict_xsyn", "earthdistance",
		"file_fdw", "fuzzystrmatch", "hstore", "insert_username", "isn", "lo", "ltree", "moddatetime", "pageinspect", "pg_buffercache",
		"pg_freespacemap", "pg_prewarm", "pg_stat_statements", "pg_surgery", "pg_visibility", "pg_walinspect", "pgcrypto",
		"pgrowlocks", "pgstattuple", "pgxml", "plperl", "plpgsql", "plpython3", "pltcl", "postgis", "postgis_raster", "postgis_topology",
		"postgres_fdw", "refint", "seg", "sslinfo", "tcn", "tsm_system_rows", "tsm_system_time", "unaccent", "uuid", "vector":
		return true
	}
	return false
}

// mentionsByName returns, for each function name, the words in the sources of all functions with that name.
func (s *ReadState) mentionsByName(rows []functionRow) map[string][]string {
	mentions := make(map[string][]string, len(rows))
	for _, f := range rows {
		if known := s.functions[f.oid]; known != nil {
			mentions[f.Name.Name] = append(mentions[f.Name.Name], known.mentions...)
		}
	}
	for name, words := range mentions { // Remove duplicates, because thousands of schemas may have the same function.
		slices.Sort(words)
		mentions[name] = slices.Compact(words)
	}
	return mentions
}

// readExpressions finds the expressions that have session side effects without calling a user-defined
// function.
func (s *ReadState) readExpressions(ctx context.Context, conn *pgconn.PgConn) ([]routing.Expression, error) {
	var rules []string
	for rule, v := range s.views {
		if slices.ContainsFunc(v.view.Calls, func(f routing.Name) bool {
			return f.Schema == "pg_catalog" && sqlparse.SideEffectsOf(f.Name+"('','')", nil).State != 0
		}) {
			rules = append(rules, strconv.FormatInt(rule, 10))
		}
	}
	return queryRows(ctx, conn, sql.CatalogExpressions, func(row pgx.CollectableRow) (e routing.Expression, err error) {
		var text string
		if err = row.Scan(&e.Owner.Kind, &e.Owner.Name, &text); err == nil {
			e.SideEffects = sqlparse.SideEffectsOf(text, nil)
		}
		return e, err
	}, arrayLiteral(rules))
}
