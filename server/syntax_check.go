package server

import (
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
)

// PostgreSQL parses a whole Query before it runs any of its statements, so a syntax error at its end keeps all of them
// from running. pgherd's parser cannot settle that, because the grammar differs between versions. Before it is split,
// the server may therefore get the Query behind a statement that always fails. If the error is that statement's, the
// syntax is valid, and pgherd rolls back to a savepoint. Any other error is the Query's answer.
//
// For the client, the check is an empty first part of the Query; see split.go. It takes no snapshot.

const (
	syntaxCheckPrefix = `SAVEPOINT pgherd_syntax;SHOW "syntax checked by pgherd";`
	syntaxCheckUndo   = "ROLLBACK TO pgherd_syntax;RELEASE pgherd_syntax"
)

// syntaxIsChecked reports whether the check has been sent for the client's next message.
func (ex *exchange) syntaxIsChecked() bool { return ex.parts.checked == ex.nextMessage() }

// sendSyntaxCheck sends the check for the client's next message, which is a Query in a transaction block.
//
// The server logs the text with the error, so its strings are blanked. An invalid Query would be logged anyway, and
// keeps them for its error message, unless it mentions a password.
func (ex *exchange) sendSyntaxCheck(sql []byte, rejected bool) {
	encoding := ex.session.currentEncoding()
	ex.task.Await(func() {
		_, readable := encoding.Decode(sql)
		probablyInvalid := rejected && readable
		if !probablyInvalid || mentionsPassword(sql) {
			sql = encoding.BlankStrings(sql)
		}
	})
	ex.ahead.clearFacts()
	ex.parts.checked = ex.nextMessage()
	ex.parts.split = ex.nextMessage()
	before := ex.request.saveUnnamed()
	ex.session.Statements.Unnamed.ClearSQL()
	ex.request.forward(wire.AppendQuery(nil, syntaxCheckPrefix+string(sql)), pipeline.Reply{
		Request:         pipeline.Query,
		ChecksSyntax:    true,
		Inserted:        []pipeline.Insertion{{}}, // The client does not see the tag of SAVEPOINT.
		UnnamedEffect:   pipeline.ReplacesUnnamed,
		PreviousUnnamed: before,
	})
	ex.pipeline.FinishBatch()
	ex.pipeline.BeginSplit(pipeline.SplitInQuery)
}

// awaitsSyntaxCheck reports whether the server's next reply belongs to a check.
func (ex *exchange) awaitsSyntaxCheck() bool {
	return !ex.pipeline.Empty() && ex.pipeline.First().ChecksSyntax
}

// provesValidSyntax reports whether a check has failed in pgherd's own statements, as it is meant to.
func provesValidSyntax(e *wire.Error) bool {
	expected := e.Code == sqlstate.UndefinedObject || e.Code == sqlstate.InFailedTransaction
	return expected && e.Position <= len(syntaxCheckPrefix)
}

// onSyntaxValid hides that error from the client.
func (ex *exchange) onSyntaxValid(frame []byte, e *wire.Error) {
	ex.current.undoesSyntaxCheck = e.Code != sqlstate.InFailedTransaction // Otherwise even SAVEPOINT has failed.
	ex.output.ConsumeFrame(frame, false)
}

// onSyntaxCheckError answers the Query with any other error of its check.
func (ex *exchange) onSyntaxCheckError(frame []byte, e *wire.Error) error {
	if e.Position > len(syntaxCheckPrefix) {
		own := *e
		own.Position -= len(syntaxCheckPrefix)
		ex.current.replacementErr = &own
	}
	return ex.onRequestFailed(frame, e)
}

// undoSyntaxCheck returns the transaction to its state before the check. The batch's ReadyForQuery waits for the reply.
func (ex *exchange) undoSyntaxCheck() {
	ex.current.undoesSyntaxCheck = false
	ex.request.buf = wire.AppendQuery(ex.request.buf, syntaxCheckUndo)
	ex.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Restore, Visibility: pipeline.Silent})
}
