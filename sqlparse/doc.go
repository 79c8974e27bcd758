// Package sqlparse extracts from a query the facts that routing and session tracking need. It uses
// PostgreSQL's own grammar (pg_query) behind a cache.
//
// Parser.Parse returns *Facts: the Kind of the first statement, Traits (for example whether the query
// writes, or begins or ends a transaction), and a Pin if the session must keep its server connection
// afterwards. Tables and Functions list the objects that the query names, and Modes has its transaction
// modes. A Hint is a routing request in a leading comment. Details has the names and values in
// statements such as SET, set_config and PREPARE.
//
// The cache is keyed by the query's shape: its tokens, with constants replaced and with white space and
// comments removed, except for a hint. Facts therefore never depend on the value of a constant, or on
// the length of an IN or VALUES list. The shape is not used where the grammar itself depends on a value
// (float(n), ALTER INDEX ... ALTER COLUMN n) or where the scanner is uncertain. A query that repeats
// byte for byte is not even scanned. Plain SELECT and DML with a new shape need no parse tree; see plain.go.
//
// Anything that is not provably a read counts as a write. The package does not look up names in the
// catalogs, which has these consequences:
//   - An apparent read may call any function: through a user-defined function with the name of
//     a built-in one, an operator, a cast, the notation t.f for f(t), or a view. The catalog
//     reveals that (routing.Classifier). If it is out of date, the standby rejects the
//     write, and the caller records that with RefuseStandby.
//   - A function that is not built in counts as a write. If nothing else in the query writes,
//     the trait CatalogDecides lets pg_proc.provolatile override this (routing.Classifier).
//   - Constants are not inspected, so 'now'::timestamptz is not TransactionBound.
//
// The parser assumes UTF-8 and standard_conforming_strings = on. Use UnparsedFacts for a query where
// that does not hold.
//
// Code that the grammar cannot parse, such as a function body or syntax from a newer PostgreSQL, is
// scanned for keywords instead. SideEffectsOf returns a conservative estimate of the session state that
// such code may change.
//
// Caveat: pg_query recurses in C without a limit, so a query nested 30,000 levels deep would overflow
// the thread's stack and crash the process. Queries that could nest that deeply (MaxQueryLength,
// maxTreeTokens) are not parsed and have the kind Unknown. The limits match the stack size that
// stack.go gives every thread.
package sqlparse
