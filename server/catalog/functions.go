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

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// cachedFunction holds the analysis of one version of a function's source.
type cachedFunction struct {
	version  string
	code     *routing.Code // code is nil for compiled code without side effects.
	language string
	// library is the library of a C function, without directory and suffix, or the name of an internal one.
	library string
}

// functionRow is a row of sql.CatalogFunctions.
type functionRow struct {
	oid         int64
	version     string
	namespace   uint32
	inExtension bool // inExtension is set if the function belongs to an extension.
	routing.CatalogFunction
}

func scanFunction(row pgx.CollectableRow) (f functionRow, err error) {
	err = row.Scan(&f.oid, &f.version, &f.namespace, &f.Name.Name, &f.Arguments, &f.Volatile, &f.BuiltIn,
		&f.Event, &f.NotCallable, &f.Immutable, &f.inExtension)
	// The SQL analysis treats such a name as built in, because newer PostgreSQL versions have the
	// function.
	f.BuiltIn = f.BuiltIn || sqlparse.OnlyReads(f.Name.Name)
	return f, err
}

// describe completes a row with what is known about the function's code. f is nil if the source is missing.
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
func (s *ReadState) readSources(ctx context.Context, conn *pgconn.PgConn, rows []*functionRow) error {
	before, missing := s.functions, map[int64]*functionRow{}
	s.functions = make(map[int64]*cachedFunction, len(rows))
	for _, f := range rows {
		if known := before[f.oid]; known != nil && known.version == f.version {
			s.functions[f.oid] = known
		} else {
			missing[f.oid] = f
		}
	}
	var batch []string
	for oid := range missing {
		batch = append(batch, strconv.FormatInt(oid, 10))
		if len(batch) == sourceBatchSize {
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
	f.code, final = s.analysis.of(codeKey{language, source.Text, strings.Join(source.Parameters, " "), row.Volatile})
	if !final {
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
