// Package depends finds out which tables the answer to a SELECT depends on, and whether it depends on
// anything else. It refuses by default and allows by proof.
//
// An analysis has the server parse the statement, reads the resulting tree, and looks up its functions,
// operators, types, relations, views and policies in the catalog. Pooled runs it on a connection that it
// borrows from the session's pool. Cache remembers the results, and is what event loops use:
//
//	template = depends.AppendTemplate(template[:0], request)
//	r := cache.Lookup(scope, template, request) // r is nil until the analysis has finished.
//	// Check r.Stamp against the catalog changes, and call cache.Forget(r) if r is void.
//	// Check that the WAL has been decoded up to r.Until.
//	// Check r.Refusal, r.AllowsText, r.AllowsValue and r.MissingSetting.
//
// A statement that passes these checks has an answer that follows from its text, its parameters, the
// session's settings, the catalog, the server's configuration, and the rows in r.Files.
//
// The server writes each tree to its own log as well, and only a superuser can prevent that. The server
// therefore gets the statement without its constants (sqlparse.Redact), and Trees remembers each tree for
// as long as the definitions behind its names stay the same. Everything else is read from the catalog, which
// logs nothing. An analysis runs in a read-only transaction that is rolled back.
package depends
