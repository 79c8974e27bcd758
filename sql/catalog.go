package sql

import (
	"embed"
	"strconv"
	"strings"
)

// CatalogSources returns the source of the functions in $1, an array of OIDs as text. The columns are
// oid (int8), language (text), source (text) and the parameters of SET clauses (text[]). For a C function,
// the source is its library.
//
//go:embed catalog_sources.sql
var CatalogSources string

// CatalogObjectNames looks up the built-in functions in $1 and the relations in $2, two arrays of OIDs as text.
// The columns are whether the object is a relation (bool), and its OID, schema and name (text).
//
//go:embed catalog_object_names.sql
var CatalogObjectNames string

// CatalogViewParts lists what views refer to. $1 is an array of the OIDs of their rules, as text. The
// columns are the rule's OID (int8), the kind of reference (call, setting, relation or lock), and the
// schema and name of the referenced object (text).
//
//go:embed catalog_parts.sql
var CatalogViewParts string

// CatalogAudited returns one boolean: whether the SQL of statements may be recorded for auditing, so
// that the values in it matter.
//
//go:embed catalog_audited.sql
var CatalogAudited string

// CatalogOperators lists the dependencies of operators, casts and operator classes, as CatalogDependencies does.
//
//go:embed catalog_operators.sql
var CatalogOperators string

// CatalogTypes looks up the types in $1, an array of OIDs as text. The columns are the OIDs of the type, of its element
// type or else itself, and of that type's relation or else 0.
//
//go:embed catalog_types.sql
var CatalogTypes string

// CatalogRules returns the OID (int8) and the node tree (text) of each rule in $1, an array of OIDs as text.
const CatalogRules = `SELECT oid::int8, ev_action::text FROM pg_catalog.pg_rewrite
 WHERE oid = ANY ($1::pg_catalog.oid[])`

// CatalogSessionCalls returns a regular expression for the node trees that may change the session through PostgreSQL's
// own objects. An UPDATE of pg_settings acts as SET.
const CatalogSessionCalls = `SELECT ':(funcid (' || pg_catalog.string_agg(oid::text, '|') || ')|relid '
       || 'pg_catalog.pg_settings'::pg_catalog.regclass::pg_catalog.oid || ') '
  FROM pg_catalog.pg_proc
 WHERE oid < 16384 AND ` + changesSession

// changesSession is the condition for the rows of pg_proc of such built-in functions.
const changesSession = `(proname IN ('set_config', 'setseed', 'ts_stat', 'ts_rewrite')
 OR proname LIKE 'pg%advisory_lock%' OR proname LIKE '%_to_xml%')`

// These queries describe the objects in ranges of OIDs. $1 and $2 are arrays, as text, of the first and the last OIDs.
var (
	// CatalogObjects returns the class ("char"), the OIDs of the object and its schema, and its name. For a relation,
	// there follow its relkind and whether it is unlogged, is local to its node, and caches values.
	CatalogObjects = inRanges("catalog_objects.sql")
	// CatalogViews returns the OID of a view, that of its rule (int8), and a version (text).
	CatalogViews = inRanges("catalog_views.sql")
	// CatalogFunctions returns a function's OID (int8), a version, the OID of its schema, its name and its argument types.
	// There follows whether it is volatile, has the name of a built-in function, serves an event trigger, cannot be
	// called by a query, is immutable, and belongs to an extension.
	CatalogFunctions = inRanges("catalog_functions.sql")
	// CatalogDependencies returns the OID of the row's owner, the kind and OID of the dependent object, the kind and OID
	// of the object that it uses, what passes between them (all, reach or side effects), and an empty name.
	CatalogDependencies = inRanges("catalog_dependencies.sql")
	// CatalogExpressions returns the OID and kind of an object, its name if it is an operator, and the node tree of one
	// of its expressions. $3 is the result of CatalogSessionCalls.
	CatalogExpressions = inRanges("catalog_expressions.sql")
	// CatalogKeys returns the OID of a relation, and the column names of a unique key (text[]).
	CatalogKeys = inRanges("catalog_keys.sql")
	// CatalogRecorders returns the OIDs of the objects that call current_query.
	CatalogRecorders = inRanges("catalog_recorders.sql")
	// CatalogSequences returns the OIDs of the objects that call currval or lastval.
	CatalogSequences = inRanges("catalog_sequences.sql")
)

//go:embed catalog_*.sql
var catalogFiles embed.FS

// inRanges returns a query that runs that of a file for each range, whose ends it calls low and high. Here and in
// the files, OFFSET 0 keeps the planner from choosing another order.
func inRanges(file string) string {
	query, err := catalogFiles.ReadFile(file)
	if err != nil {
		panic(err)
	}
	return `SELECT found.*
FROM ROWS FROM (pg_catalog.unnest($1::pg_catalog.oid[]), pg_catalog.unnest($2::pg_catalog.oid[]))
AS ranges (low, high), LATERAL (` + string(query) + " OFFSET 0) AS found"
}

// CatalogFingerprint returns one row of two texts, which change when the catalog does. The first has three words: the
// database's identity, and the sums of the hashes of parts 1 and 2. The second is the sum for part 3. The query may run
// on a client's server connection, and sets the parameters that it depends on for its own transaction.
var CatalogFingerprint = checkSettings + withoutComments(catalogFingerprint) + `
SELECT pg_catalog.concat_ws(' ', ` + databaseIdentity + `,
coalesce(pg_catalog.sum(hash >> 24) FILTER (WHERE part = 1), 0),
coalesce(pg_catalog.sum(hash >> 24) FILTER (WHERE part = 2), 0)),
coalesce(pg_catalog.sum(hash >> 24) FILTER (WHERE part = 3), 0)::text FROM hashes`

const checkSettings = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = '10s';
SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL jit = off; SET LOCAL max_parallel_workers_per_gather = 0;
`

// CatalogInspection returns a query for a client's server connection. Its row is "" and "true" if the tables, which
// are given by schema and name, and the functions, operators and types in others run no user-defined code. The
// name "." stands for any field of a row.
func CatalogInspection(tables [][2]string, others []string) string {
	tableRows, otherRows := "('', '')", "('')"
	for _, t := range tables {
		tableRows += ", (" + Literal(t[0]) + ", " + Literal(t[1]) + ")"
	}
	for _, name := range others {
		otherRows += ", (" + Literal(name) + ")"
	}
	return checkSettings + "SET LOCAL enable_seqscan = off; WITH tables (schema, name) AS (VALUES " + tableRows +
		"), others (name) AS (VALUES " + otherRows + ")" +
		strings.Replace(withoutComments(catalogInspection), ":changes_session", changesSession, 1)
}

//go:embed catalog_inspection.sql
var catalogInspection string

// CatalogChangeCount returns the server's time (text), and how many rows have changed in the system catalogs that
// CatalogFingerprint reads (int8). That is -1 before PostgreSQL 15, whose statistics may be late or lost.
const CatalogChangeCount = `SELECT pg_catalog.date_part('epoch', pg_catalog.now())::numeric::text,
CASE WHEN pg_catalog.current_setting('track_counts')::bool AND pg_catalog.current_setting('server_version_num')::int4 >= 150000
THEN pg_catalog.sum(pg_catalog.pg_stat_get_tuples_inserted(c) + pg_catalog.pg_stat_get_tuples_updated(c)
+ pg_catalog.pg_stat_get_tuples_deleted(c))::int8 ELSE -1 END
FROM pg_catalog.unnest('{pg_amproc,pg_attrdef,pg_cast,pg_class,pg_constraint,pg_depend,pg_event_trigger,pg_index,
pg_inherits,pg_namespace,pg_opclass,pg_operator,pg_policy,pg_proc,pg_rewrite,pg_sequence,pg_trigger,pg_type}'::regclass[]) c`

// CatalogBusyBackends returns the process IDs (int8) of the database's backends that may have worked since the time $1
// from CatalogChangeCount. It leaves out autovacuum, and the current user's backends with the application name $2.
const CatalogBusyBackends = `SELECT pid::int8 FROM pg_catalog.pg_stat_get_activity(NULL)
WHERE datid = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database())
AND backend_type IS DISTINCT FROM 'autovacuum worker'
AND (state = 'idle' AND state_change < pg_catalog.to_timestamp($1::float8)) IS NOT TRUE
AND (application_name = $2 AND pg_catalog.pg_get_userbyid(usesysid) = SESSION_USER) IS NOT TRUE`

// CatalogIsLarge returns at once whether a database seems to have thousands of relations.
const CatalogIsLarge = "SELECT pg_catalog.pg_relation_size('pg_catalog.pg_class') > 500000"

// CatalogBucketSize is the number of consecutive OIDs for which CatalogBuckets returns one sum.
const CatalogBucketSize = 256

// CatalogBuckets breaks down the sums of CatalogFingerprint. Its int8 columns are the first OID of a bucket plus the
// number of a part, the sum of their hashes, and the number of these.
var CatalogBuckets = withoutComments(catalogFingerprint) + `
SELECT (owner::int8 & -` + strconv.Itoa(CatalogBucketSize) + `) + part,
pg_catalog.sum(hash >> 24)::int8, pg_catalog.count(*) FROM hashes GROUP BY 1`

// The path of pg_class has the OID of the database, and can be read without any privilege on pg_database.
const databaseIdentity = "pg_catalog.pg_relation_filepath('pg_catalog.pg_class')"

// CatalogIdentity returns the first word of CatalogFingerprint.
const CatalogIdentity = "SELECT " + databaseIdentity

//go:embed catalog_fingerprint.sql
var catalogFingerprint string

// withoutComments removes the lines that are comments, and the indentation.
func withoutComments(query string) string {
	var lines []string
	for line := range strings.Lines(query) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "--") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, " ")
}

// The statistics of the system catalogs are often far off, as in a database that was just restored.
// These settings keep the planner from choosing a plan whose cost is quadratic.
const (
	// CatalogBegin begins the transaction in which the catalog is read, with the settings for CatalogBuckets.
	CatalogBegin = `BEGIN ISOLATION LEVEL REPEATABLE READ; SET enable_seqscan = on; SET enable_sort = off;
SET max_parallel_workers_per_gather = 0; SET work_mem = '16MB'`
	// CatalogPlanLookups is for queries that look up given objects.
	CatalogPlanLookups = "SET enable_nestloop = on; SET enable_seqscan = off; SET enable_sort = on"
)

// FirstUserOID is the lowest OID of an object that initdb has not created (FirstNormalObjectId).
const FirstUserOID = 16384
