package pgerr

import (
	"errors"
	"io"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Quickdie is the PostgreSQL routine that ends a backend at once, after an immediate shutdown or the
// crash of another backend. The backend reports this in a warning.
const Quickdie = "quickdie"

// ServerFatalError returns the FATAL error with which the backend ended, or nil if it sent none. The
// severity is changed to ERROR, because the client stays connected. After such an error, the backend
// executes nothing more and does not commit its transaction.
func ServerFatalError(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Severity == wire.SeverityFatal {
		return AsClientError(e)
	}
	return nil
}

// IsTransactionTimeout reports whether a backend ended because of the session's own
// idle_in_transaction_session_timeout or transaction_timeout. The transaction must not continue on
// another connection then.
func IsTransactionTimeout(serverErr *wire.Error) bool {
	return serverErr != nil && (serverErr.Code == sqlstate.IdleInTransactionTimeout || serverErr.Code == sqlstate.TransactionTimeout)
}

// IsConnFatal reports whether an error makes the server connection unusable.
func IsConnFatal(err error) bool {
	var pgErr *wire.Error
	return err != nil && (!errors.As(err, &pgErr) || pgErr.Severity == wire.SeverityFatal || pgErr.Severity == "PANIC")
}

// MissedSequenceValue reports whether an error comes from currval or lastval. That is how pgherd
// learns that an application calls them from a function or a column default.
func MissedSequenceValue(e *wire.Error) bool {
	return e.Code == sqlstate.NotInPrerequisiteState && (e.Routine == "lastval" || e.Routine == "currval_oid")
}

// RefusalKind classifies an error from a standby by whether the primary might accept the statement.
type RefusalKind int

const (
	NotRefused              RefusalKind = iota // the primary would return the same error
	RefusedConflict                            // the statement conflicted with WAL replay
	RefusedMissingObject                       // the standby may not have replayed the creation of an object yet
	RefusedReadOnly                            // no standby can run the statement
	RefusedMaybePrimaryOnly                    // no standby can run the statement, if it succeeds on the primary
	RefusedNodeFault                           // the node lacks disk space or memory, or its files are damaged
)

// ClassifyRefusal classifies an error by its SQLSTATE. PostgreSQL has no specific code for some things
// that need the primary: unlogged tables (0A000), WAL functions (55000) and transaction IDs (XX000).
func ClassifyRefusal(e *wire.Error) RefusalKind {
	switch e.Code {
	case sqlstate.ReadOnlyTransaction:
		return RefusedReadOnly
	case sqlstate.FeatureNotSupported:
		if e.Routine == RevalidateRoutine { // The result columns have changed, which is an error on any node.
			return NotRefused
		}
		return RefusedMaybePrimaryOnly
	case sqlstate.NotInPrerequisiteState, sqlstate.InternalError:
		if e.Routine == "OpenTemporaryFileInTablespace" { // The disk has no room even for an empty file.
			return RefusedNodeFault
		}
		return RefusedMaybePrimaryOnly
	case sqlstate.UnableToEstablishConnection, sqlstate.UndefinedFile, sqlstate.ConfigFileError:
		// The standby's host cannot reach a foreign server, or lacks an extension library or a
		// dictionary.
		return RefusedMaybePrimaryOnly
	case sqlstate.UndefinedTable, sqlstate.UndefinedColumn, sqlstate.UndefinedObject, sqlstate.UndefinedFunction, sqlstate.InvalidSchemaName:
		return RefusedMissingObject
	case sqlstate.SerializationFailure, sqlstate.DeadlockDetected, sqlstate.DatabaseDropped: // conflicts with recovery, also FATAL
		return RefusedConflict
	case sqlstate.InsufficientResources, sqlstate.DiskFull, sqlstate.OutOfMemory, sqlstate.SystemError, sqlstate.IOError,
		sqlstate.DataCorrupted, sqlstate.IndexCorrupted:
		return RefusedNodeFault
	case sqlstate.InsufficientPrivilege:
		switch e.Routine { // PostgreSQL also uses this code for a file that it may not open, or a read-only file system.
		case "mdopenfork", "_mdfd_getseg", "PathNameCreateTemporaryDir", "PathNameCreateTemporaryFile", "BufFileDumpBuffer":
			return RefusedNodeFault
		}
	}
	return NotRefused
}

// IsShortage reports whether a statement has asked for more memory or disk space than it could get. A request of more
// than 1 GB is an internal error, whose text is never translated.
func IsShortage(e *wire.Error) bool {
	tooLarge := e.Code == sqlstate.InternalError && strings.Contains(e.Message, "memory alloc request size")
	return tooLarge || e.Code == sqlstate.DiskFull || e.Code == sqlstate.OutOfMemory
}

// IsStatementTimeout reports whether statement_timeout has caused an error. Only the text tells that from a cancel request,
// so the result is false if lc_messages is not English.
func IsStatementTimeout(e *wire.Error) bool {
	return e.Code == sqlstate.QueryCanceled && strings.Contains(e.Message, "statement timeout")
}

// AsFatal converts the error that ended a session to a FATAL error for the client. It returns nil if
// the client has disconnected or err is not a *wire.Error.
func AsFatal(err error) *wire.Error {
	var wireErr *wire.Error
	switch {
	case errors.Is(err, ErrClientGone), errors.Is(err, ErrTerminate), errors.Is(err, io.EOF), err == nil:
		return nil
	case errors.As(err, &wireErr):
		f := *wireErr
		f.Severity = wire.SeverityFatal
		return &f
	}
	return nil
}

// AsClientError converts a failure to get or use a server connection to an ERROR for the client. It
// keeps the node's own error if there is one.
func AsClientError(err error) *wire.Error {
	var wireErr *wire.Error
	if errors.As(err, &wireErr) {
		e := *wireErr
		e.Severity = wire.SeverityError
		return &e
	}
	return wire.Errorf(sqlstate.ConnectionFailure, "%v", err)
}

// AsWireError is like AsClientError for an error of the console, which may be nil.
func AsWireError(err error) *wire.Error {
	var e *wire.Error
	if err == nil || errors.As(err, &e) {
		return e
	}
	return wire.Errorf(sqlstate.SystemError, "%v", err)
}
