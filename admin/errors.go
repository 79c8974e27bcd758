package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin/internal/livesql"
)

// These are the SQLSTATE codes that the console itself reports (PostgreSQL documentation, appendix A).
const (
	codeProtocolViolation     = "08P01"
	codeNotSupported          = "0A000"
	codeInvalidParameter      = "22023"
	codeUnknownStatement      = "26000"
	codeUnknownPortal         = "34000"
	codeInsufficientPrivilege = "42501"
	codeSyntax                = "42601"
	codeUndefinedObject       = "42704"
	codeUndefinedDatabase     = "3D000"
	codeDuplicatePortal       = "42P03"
	codeDuplicateStmt         = "42P05"
	codeLimitExceeded         = "54000"
	codeCannotChange          = "55P02"
	codeWrongState            = "55000"
	codeCanceled              = "57014"
	codeShutdown              = "57P01"
	codeConfigFile            = "F0000"
	codeSystem                = "58000" // codeSystem is used for an engine error that has no SQLSTATE.
)

var (
	errClientGone    = errors.New("client closed the connection")
	errCancelRequest = errors.New("canceling statement due to user request")
	errShutdown      = errors.New("terminating connection due to administrator command")
)

// sqlError is an error as the client sees it.
type sqlError struct {
	code, message, detail, hint string
	position                    int // position counts characters from 1. It is 0 if there is none.
}

func (e *sqlError) Error() string { return e.message }

// SQLState returns the error's code. Like Hint, it lets the error be forwarded to another member of the
// fleet.
func (e *sqlError) SQLState() string { return e.code }

// Hint returns the error's hint.
func (e *sqlError) Hint() string { return e.hint }

func newError(code, format string, args ...any) *sqlError {
	return &sqlError{code: code, message: fmt.Sprintf(format, args...)}
}

func (e *sqlError) withHint(format string, args ...any) *sqlError {
	e.hint = fmt.Sprintf(format, args...)
	return e
}

// protocolViolation returns an error after which the message stream cannot be trusted.
func protocolViolation(format string, args ...any) *sqlError {
	return newError(codeProtocolViolation, format, args...)
}

// asSQLError converts any error to an sqlError, and preserves its SQLSTATE and hint if it has them.
func asSQLError(err error) *sqlError {
	if own, ok := errors.AsType[*sqlError](err); ok {
		return own
	}
	if q, ok := errors.AsType[*livesql.Error](err); ok {
		return &sqlError{code: q.Code, message: q.Message, hint: q.Hint, position: q.Position}
	}
	e := newError(codeSystem, "%s", err.Error())
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) && len(coded.SQLState()) == 5 {
		e.code = coded.SQLState()
	}
	var hinted interface{ Hint() string }
	if errors.As(err, &hinted) {
		e.hint = hinted.Hint()
	}
	return e
}

// asCancelError returns a query_canceled error if err resulted from a cancel request, and err itself
// otherwise.
func asCancelError(ctx context.Context, err error) error {
	if !errors.Is(err, context.Canceled) && !errors.Is(err, errCancelRequest) || !errors.Is(context.Cause(ctx), errCancelRequest) {
		return err
	}
	e := newError(codeCanceled, "%s", errCancelRequest)
	if err != errCancelRequest {
		e.detail, e.hint = err.Error(), asSQLError(err).hint
	}
	return e
}

// response returns e as a protocol message, with its text fields sanitized.
func (e *sqlError) response(severity string) *pgproto3.ErrorResponse {
	return &pgproto3.ErrorResponse{
		Severity:            severity,
		SeverityUnlocalized: severity,
		Code:                e.code,
		Message:             sanitize(e.message),
		Detail:              sanitize(e.detail),
		Hint:                sanitize(e.hint),
		Position:            int32(e.position),
	}
}

// sanitize makes text valid for a message field: UTF-8 without zero bytes.
func sanitize(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "")
}
