package sql

import (
	_ "embed"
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

// CatalogExpressions lists policies, the defaults of parameters, stored expressions that may change the session
// through built-in functions, and the view rules in $1, an array of OIDs as text. The text columns are the kind and
// name of the owning object, as in CatalogDependencies, and the expression's node tree.
//
//go:embed catalog_expressions.sql
var CatalogExpressions string

// CatalogViewParts lists what views refer to. $1 is an array of the OIDs of their rules, as text. The
// columns are the rule's OID (int8), the kind of reference (call, setting, relation or lock), and the
// schema and name of the referenced object (text).
//
//go:embed catalog_parts.sql
var CatalogViewParts string

// CatalogKeys lists unique keys. The columns are the table's name (text) and the key's column names
// (text[]).
//
//go:embed catalog_keys.sql
var CatalogKeys string

// CatalogAudited returns one boolean: whether the SQL of statements may be recorded for auditing, so
// that the values in it matter.
//
//go:embed catalog_audited.sql
var CatalogAudited string

// CatalogNames lists the names of all relations: name text, plain bool, rules bool.
//
//go:embed catalog_names.sql
var CatalogNames string

// CatalogDependencies lists which objects use which others. The five text columns are the kind and name
// of the dependent object, the kind and name of the object that it uses, and what passes between them: all,
// reach or side effects.
//
//go:embed catalog_dependencies.sql
var CatalogDependencies string

// CatalogSequences returns one boolean: whether a sequence caches values and no stored code calls
// currval or lastval.
//
//go:embed catalog_sequences.sql
var CatalogSequences string

// CatalogFingerprint returns one row of two texts, which change when the catalog does. It may run on a
// client's server connection, and sets the parameters that it depends on for its own transaction.
var CatalogFingerprint = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = '10s';
SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL jit = off; SET LOCAL max_parallel_workers_per_gather = 0;
` + withoutComments(catalogFingerprint)

//go:embed catalog_fingerprint.sql
var catalogFingerprint string

// withoutComments removes the lines that are comments, and the indentation.
func withoutComments(query string) string {
	var lines []string
	for line := range strings.Lines(query) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "--") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, " ")
}

// The statistics of the system catalogs are often far off, as in a database that was just restored.
// These settings keep the planner from choosing a plan whose cost is quadratic.
const (
	// CatalogPlanScans is for queries that read whole catalogs.
	CatalogPlanScans = "SET enable_nestloop = off; SET enable_seqscan = on; SET max_parallel_workers_per_gather = 0; SET work_mem = '16MB'"
	// CatalogPlanLookups is for queries that look up given objects.
	CatalogPlanLookups = "SET enable_nestloop = on; SET enable_seqscan = off"
)

// FirstUserOID is the lowest OID of an object that initdb has not created (FirstNormalObjectId).
const FirstUserOID = 16384
