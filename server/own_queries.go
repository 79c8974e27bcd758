package server

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// roundTrip sends a request on an otherwise idle server connection and reads the replies up to
// ReadyForQuery. If row is not nil, it is called with each DataRow. An error from the server is
// returned as a *wire.Error; unless that error is fatal, the connection remains usable.
func (ex *exchange) roundTrip(request []byte, timeout time.Duration, row func(frame []byte)) (wire.TxStatus, error) {
	return ex.roundTripUntil(wire.ReadyForQuery, request, timeout, row)
}

// roundTripUntil is roundTrip for a reply that ends with ReadyForQuery or CommandComplete.
func (ex *exchange) roundTripUntil(last byte, request []byte, timeout time.Duration, row func(frame []byte)) (wire.TxStatus, error) {
	deadline := time.Now().Add(timeout)
	if err := ex.awaitCancelDelivered(deadline); err != nil {
		return 0, err
	}
	if err := ex.task.Write(ex.session.server.Socket, request, deadline); err != nil {
		return 0, err
	}
	var refused error
	for {
		frame, err := ex.output.ReadReply(ex.task, ex.session.server.Socket, deadline)
		if err != nil {
			return 0, err
		}
		switch frame[0] {
		case wire.ErrorResponse:
			refused = wire.ParseError(frame[wire.HeaderLen:])
			if pgerr.IsConnFatal(refused) || last != wire.ReadyForQuery {
				return 0, refused
			}
		case wire.ParameterStatus:
			if err := ex.session.server.RecordParameter(frame[wire.HeaderLen:]); err != nil {
				return 0, err
			}
		case wire.DataRow:
			if row != nil {
				row(frame)
			}
		case wire.NotificationResponse: // Notifications are for the client, even during pgherd's own requests.
			if ex.session.inbox.Intercept(frame, ex.session.server.PID, ex.session.pid) {
				ex.output.Add(frame)
			}
		case wire.ReadyForQuery:
			status, err := wire.ParseReady(frame)
			return status, cmp.Or(refused, err)
		case last:
			return 0, nil
		}
	}
}

// maxAttempts limits how often pgherd tries to apply settings: on one server connection, where a
// timeout left by another session may cancel the statement, and across failing connections.
const maxAttempts = 20

// execSQL runs sql on the session's server connection and waits for the result. It retries a canceled
// statement.
func (ex *exchange) execSQL(sql string) (err error) {
	for range maxAttempts {
		_, err = ex.roundTrip(wire.AppendQuery(nil, sql), ex.session.config().Pool.ClientLoginTimeout, nil)
		var refused *wire.Error
		if !errors.As(err, &refused) || refused.Code != sqlstate.QueryCanceled {
			break
		}
	}
	return err
}

// queryColumn runs statements on the session's server connection and returns the values of the single
// result column. No other request may be in progress.
func (ex *exchange) queryColumn(statements ...string) ([]string, error) {
	return ex.readColumn(ex.session.appendTransaction(nil, statements...), resetTimeout)
}

// appendTransaction is appendInternal outside a transaction block.
func (s *session) appendTransaction(b []byte, statements ...string) []byte {
	if s.MayBeSerializable() {
		statements = append([]string{sql.ReadCommitted}, statements...)
	}
	return s.appendInternal(b, statements...)
}

// appendInternal appends a batch of pgherd's own statements, which ends with one ReadyForQuery. A
// simple Query would drop the unnamed statement on the server, so the extended protocol is used if that
// statement was streamed.
func (s *session) appendInternal(b []byte, statements ...string) []byte {
	if !s.Statements.Unnamed.StreamedOn(s.server) {
		s.Statements.Unnamed.MarkUnparsed()
		return wire.AppendQuery(b, strings.Join(statements, ";"))
	}
	for _, text := range statements {
		for _, one := range sqlparse.SplitStatements(text) {
			b = message.AppendHidden(message.AppendForStatement(b, wire.Close, message.HiddenName), one)
		}
	}
	b = message.AppendForStatement(b, wire.Close, message.HiddenName)
	return wire.AppendFrame(b, wire.Sync, "")
}

// readColumn is roundTrip for a request that returns one column.
func (ex *exchange) readColumn(request []byte, timeout time.Duration) (values []string, err error) {
	_, err = ex.roundTrip(request, timeout, func(frame []byte) {
		values = append(values, strings.Join(wire.ParseTextRow(frame[wire.HeaderLen:]), ""))
	})
	return values, err
}
