// Package livesql executes SELECT over tables that are Go functions. Each function is called once per

// query and returns the table's current rows.
//
// A Catalog holds the tables. Prepare parses a query with PostgreSQL's grammar, resolves every name,
// and determines the type of every expression, because Describe needs the types before the query runs.
// It compiles each expression to a Go function that computes its value for a row. Query.Run reads the
// tables and calls these functions. SQL functions and operators are also Go functions, held in maps
// that are keyed by signature (signature.go).
//
// The package exists because no embeddable database matches PostgreSQL as closely as psql, drivers and
// dashboards require. SQLite returns the same rows for two in five of the queries in
// testdata/postgresql.txt, and DuckDB for two in three; only half of those also have the same column
// names and types. Most of this package implements what both lack: types, formats, functions and the
// system catalogs.
//
// Inside the package, an error in a query is a panic with a *wire.Error (error.go). Plans, rows and large
// values are charged to an Account (memory.go). A function that can produce a large result from a small
// input must check the size first, and one that can run for a long time must call run.step (run.go).
//
// The package has these limits:
//
// Only the pg_catalog relations and columns that psql and drivers need exist (catalog.go). Any other is an
// error. A query on pg_catalog that cannot be compiled returns no rows if it asks for objects that the console has
// none of (catalog_missing.go).
//
// The set of functions is frozen. A call either has PostgreSQL's result or is an error, which TestEveryFunction
// checks for each signature; docs/views.md lists the exceptions. The time zone is UTC, and the locale is C.UTF-8.
// Arrays have one dimension, and their elements are text or integers.
//
// Row values in a result, GROUPING SETS and all writes are rejected.
package livesql
