package admin

import (
	"context"
	"errors"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

var (
	errClientGone    = errors.New("client closed the connection")
	errCancelRequest = errors.New("canceling statement due to user request")
	errShutdown      = errors.New("terminating connection due to administrator command")
)

// protocolViolation returns an error after which the message stream cannot be trusted.
func protocolViolation(format string, args ...any) *wire.Error {
	return wire.NewError(sqlstate.ProtocolViolation, format, args...)
}

// catchPanic returns the error of f, or an internal error if f panics.
func catchPanic(log hclog.Logger, f func() error) (err error) {
	if failure := crash.Catch(log, func() { err = f() }); failure != nil {
		return wire.NewError(sqlstate.InternalError, "%s", failure)
	}
	return err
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
	if (!errors.Is(err, context.Canceled) && !errors.Is(err, errCancelRequest)) || !errors.Is(context.Cause(ctx), errCancelRequest) {
		return err
	}
	e := wire.NewError(sqlstate.QueryCanceled, "%s", errCancelRequest)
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
