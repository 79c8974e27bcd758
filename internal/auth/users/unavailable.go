package users

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

var (
	errNoNode = errors.New("no node is in service")
	errBusy   = errors.New("too many user lookups are in progress")
)

// Unavailable reports whether a lookup has failed because no node could answer, so that a later one may succeed.
// It is false for a node's refusal, an error in the query and an invalid result.
func Unavailable(err error) bool {
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch serverErr.Code {
		case sqlstate.TooManyConnections, sqlstate.QueryCanceled, sqlstate.SerializationFailure: // The node is full, or has canceled the query.
			return true
		}
		return strings.HasPrefix(serverErr.Code, "57P") // The node is starting or stopping.
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return failed.Op != "remote error" // That is a TLS alert.
	}
	for _, cause := range []error{errNoNode, errBusy, context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return errors.As(err, new(*net.DNSError))
}
