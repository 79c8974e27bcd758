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
	analysis    analysis
	// helperSlots holds one element for each extra connection that reads views, in any database. If it
	// is nil, no extra connections are used.
	helperSlots chan struct{}
}

// cachedFunction holds the analysis of one version of a function's source.
type cachedFunction struct {
	version  string
	code     *routing.Code // code is nil for compiled code without side effects.
	language string
	// library is the library of a C function, without directory and suffix, or the name of an internal one.
	library string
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
	err = row.Scan(&f.oid, &f.version, &f.Schema, &f.Name.Name, &f.Arguments, &f.Volatile, &f.BuiltIn, &f.Event, &f.NotCallable, &f.Immutable, &f.inExtension)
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
	s.analysis.begin()
	defer s.analysis.end()
	if d.Expressions, err = s.readExpressions(ctx, conn); err != nil {
		return err
	}
	if err := s.readSources(ctx, conn, rows); err != nil {
		return err
	}
	for _, f := range rows {
		s.functions[f.oid].describe(&f)
		d.Functions = append(d.Functions, f.CatalogFunction)
	}
	return nil
}

// describe completes a row with what is known about the function's code. f is nil for a function that was dropped
// while the catalog was read.
func (f *cachedFunction) describe(row *functionRow) {
	if f == nil {
		row.Opaque = true
		return
	}
	row.Code = f.code
	switch f.language {
	case "sql", "plpgsql", nodeTree:
	case "aggregate":
		row.Trusted = row.inExtension
	case "internal":
		constructsRange := strings.Contains(f.library, "range_constructor")
		row.Trusted = constructsRange || (row.inExtension && !row.Volatile)
	case "c":
		// In pg_trgm, only the volatile set_limit changes the session. No query can call a support function, which
		// has an argument of the type internal, so its label means nothing.
		known := isKnownLibrary(f.library) || f.library == "pg_trgm"
		isSupport := slices.Contains(strings.Fields(row.Arguments), internalType)
		row.Trusted, row.Opaque = known && (!row.Volatile || isSupport), !known && row.Volatile
		row.Stateless = isKnownLibrary(f.library) && !runsQueries(f.library)
	default:
		row.Opaque = true
	}
}

// internalType is the OID of the pseudo-type internal.
const internalType = "2281"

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
	sources, err := queryRows(ctx, conn, sql.CatalogSources, pgx.RowToStructByPos[sourceRow], arrayLiteral(oids))
	if err != nil {
		return err
	}
	var trees []*string
	for i := range sources {
		if sources[i].Language == nodeTree {
			trees = append(trees, &sources[i].Text)
		}
	}
	if err := translateTrees(ctx, conn, trees); err != nil {
		return err
	}
	for _, source := range sources {
		s.functions[source.OID] = s.newCachedFunction(rows[source.OID], source)
	}
	return nil
}

// sourceRow is a row of sql.CatalogSources.
type sourceRow struct {
	OID            int64
	Language, Text string
	Parameters     []string
}

func arrayLiteral(oids []string) string { return "{" + strings.Join(oids, ",") + "}" }

// newCachedFunction analyzes the source of a function.
func (s *ReadState) newCachedFunction(row *functionRow, source sourceRow) *cachedFunction {
	f := &cachedFunction{version: row.version, language: unique.Make(source.Language).Value()}
	language := f.language
	switch language {
	case "c":
		f.library, _, _ = strings.Cut(strings.TrimSuffix(path.Base(source.Text), ".so"), "-")
		if effects := librarySideEffects(f.library, row.Volatile); effects.State != 0 {
			f.code = &routing.Code{SideEffects: effects}
		}
		return f
	case "internal":
		f.library = source.Text
	case "aggregate", nodeTree:
		language = "sql"
	}
	var final bool
	if f.code, final = s.analysis.of(codeKey{language, source.Text, strings.Join(source.Parameters, " "), row.Volatile}); !final {
		f.version = "" // The next read analyzes the function again.
	}
	return f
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

// runsQueries reports whether a known library has functions that run queries on users' tables.
func runsQueries(library string) bool {
	return library == "refint" || library == "pgxml" || library == "postgis_topology"
}

// readExpressions reads the stored expressions whose calls of built-in functions matter.
func (s *ReadState) readExpressions(ctx context.Context, conn *pgconn.PgConn) ([]routing.Expression, error) {
	var rules []string
	for rule, v := range s.views {
		if slices.ContainsFunc(v.view.Calls, func(f routing.Name) bool {
			return f.Schema == "pg_catalog" && s.analysis.ofExpression(callOf(f.Name, "unknown")).Harmless == nil
		}) {
			rules = append(rules, strconv.FormatInt(rule, 10))
		}
	}
	var trees []*string
	list, err := queryRows(ctx, conn, sql.CatalogExpressions, func(row pgx.CollectableRow) (e routing.Expression, err error) {
		trees = append(trees, new(string))
		err = row.Scan(&e.Owner.Kind, &e.Owner.Name, trees[len(trees)-1])
		return e, err
	}, arrayLiteral(rules))
	if err == nil {
		err = translateTrees(ctx, conn, trees)
	}
	if err != nil {
		return nil, err
	}
	for i := range list {
		list[i].Code = s.analysis.ofExpression(*trees[i])
	}
	return list, nil
}
