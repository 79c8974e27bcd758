// Package admin implements the console: the virtual database through which pgherd is monitored and
// controlled in SQL.
//
// One Console serves any number of sessions, each on an ordinary goroutine. A command is an entry in a
// commandTable. It has keywords, a help text, a required privilege, result columns, and a parse
// function that turns the rest of the statement into a runFunc. Most commands and views have a file of
// their own. A simple Query is executed by the same code as Parse, Bind and Execute.
//
// A command runs on its own goroutine. Meanwhile the session's goroutine forwards the command's notices
// and watches for a cancel request, a disconnected client and shutdown. It always waits for the command
// to return.
//
// Caveats:
//
// A view is defined once and serves both SHOW and SELECT. SHOW prints times and booleans as Pgpool-II
// and PgBouncer do. Package livesql executes SELECT and COPY ... TO STDOUT.
//
// As in PostgreSQL, a query string is parsed completely before any of it runs. After a syntax error in
// the last statement, no statement has been executed.
//
// BEGIN, COMMIT and ROLLBACK are accepted because drivers send them. They do not make commands atomic:
// ROLLBACK does not undo PROMOTE NODE.
//
// A client that disconnects before its command has finished cancels the command, unless that runs as a job
// (jobs.go).
package admin
