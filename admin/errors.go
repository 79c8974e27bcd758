package admin

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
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

func newError(code, format string, args ...any) *wire.Error {
	return wire.NewError(code, format, args...)
}

// protocolViolation returns an error after which the message stream cannot be trusted.
func protocolViolation(format string, args ...any) *wire.Error {
	return newError(codeProtocolViolation, format, args...)
}

// asSQLError returns err as the client sees it, with its SQLSTATE and hint if it has them.
func asSQLError(err error) *wire.Error {
	if own := wire.AsCommandError(err); own != nil {
		return own
	}
	code := sqlstate.Of(err)
	if len(code) != 5 {
		code = sqlstate.SystemError
	}
	return wire.NewError(code, "%s", err).WithHint(wire.HintOf(err))
}

// asCancelError returns a query_canceled error if err resulted from a cancel request, and err itself
// otherwise.
func asCancelError(ctx context.Context, err error) error {
	if !errors.Is(err, context.Canceled) && !errors.Is(err, errCancelRequest) || !errors.Is(context.Cause(ctx), errCancelRequest) {
		return err
	}
	e := newError(codeCanceled, "%s", errCancelRequest)
	if err != errCancelRequest {
		e.Detail, e.Hint = err.Error(), asSQLError(err).Hint
	}
	return e
}

// errorResponse returns e as a protocol message, with its text fields sanitized.
func errorResponse(severity string, e *wire.Error) *pgproto3.ErrorResponse {
	return &pgproto3.ErrorResponse{
		Severity:            severity,
		SeverityUnlocalized: severity,
		Code:                e.Code,
		Message:             sanitize(e.Message),
		Detail:              sanitize(e.Detail),
		Hint:                sanitize(e.Hint),
		Position:            int32(e.Position),
	}
}

// sanitize makes text valid for a message field: UTF-8 without zero bytes.
func sanitize(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "")
}
