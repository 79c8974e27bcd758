package server

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// ownQueries runs pgherd's statements on the session's server connection and waits for their results, which bypass
// the queue of replies.
type ownQueries struct {
	session  *session
	task     *reactor.Task
	output   *stream.Output
	progress *waitState

	running bool // running is set during a round trip, whose time limit would expire if SUSPEND paused it.
}

// roundTrip sends a request on an otherwise idle server connection and reads the replies up to
// ReadyForQuery. If row is not nil, it is called with each DataRow. An error from the server is
// returned as a *wire.Error; unless that error is fatal, the connection remains usable.
func (q *ownQueries) roundTrip(request []byte, timeout time.Duration, row func(frame []byte)) (wire.TxStatus, error) {
	return q.roundTripUntil(wire.ReadyForQuery, request, timeout, row)
}

// roundTripUntil is roundTrip for a reply that ends with ReadyForQuery or CommandComplete.
func (q *ownQueries) roundTripUntil(last byte, request []byte, timeout time.Duration,
	row func(frame []byte)) (wire.TxStatus, error) {
	q.running = true
	defer func() { q.running = false }()
	if !q.progress.standInAt.IsZero() {
		timeout = min(timeout, maxStandbySilence)
	}
	deadline := time.Now().Add(timeout)
	if err := q.awaitCancelDelivered(deadline); err != nil {
		return 0, err
	}
	if err := q.task.Write(q.session.server.Socket, request, deadline); err != nil {
		return 0, err
	}
	var refused error
	for {
		frame, err := q.output.ReadReply(q.task, q.session.server.Socket, deadline)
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
			if err := q.session.server.RecordParameter(frame[wire.HeaderLen:]); err != nil {
				return 0, err
			}
		case wire.DataRow:
			if row != nil {
				row(frame)
			}
		case wire.NotificationResponse: // Notifications are for the client, even during pgherd's own requests.
			q.session.cluster.noteNotification(q.task)
			q.progress.yielded = true
			if q.session.inbox.Intercept(frame, q.session.server.PID, q.session.pid) {
				q.output.Add(frame)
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
func (q *ownQueries) execSQL(sql string) (err error) {
	for range maxAttempts {
		_, err = q.roundTrip(wire.AppendQuery(nil, sql), q.session.config().Pool.ClientLoginTimeout, nil)
		var refused *wire.Error
		if !errors.As(err, &refused) || refused.Code != sqlstate.QueryCanceled {
			break
		}
	}
	return err
}

// queryColumn runs statements on the session's server connection and returns the values of the single
// result column. No other request may be in progress.
func (q *ownQueries) queryColumn(statements ...string) ([]string, error) {
	return q.readColumn(q.session.appendTransaction(nil, statements...), resetTimeout)
}

// appendTransaction is appendInternal outside a transaction block.
func (s *backendState) appendTransaction(b []byte, statements ...string) []byte {
	if s.MayBeSerializable() {
		statements = append([]string{sql.ReadCommitted}, statements...)
	}
	return s.appendInternal(b, statements...)
}

// appendInternal appends a batch of pgherd's own statements, which ends with one ReadyForQuery. A
// simple Query would drop the unnamed statement on the server, so the extended protocol is used if that
// statement was streamed.
func (s *backendState) appendInternal(b []byte, statements ...string) []byte {
	if !s.Statements.Unnamed.StreamedOn(s.server) {
		s.Statements.Unnamed.MarkUnparsed()
		return wire.AppendQuery(b, strings.Join(statements, ";"))
	}
	return appendExtended(b, statements...)
}

// appendExtended is appendInternal in the extended protocol, which leaves the unnamed statement alone.
func appendExtended(b []byte, statements ...string) []byte {
	for _, text := range statements {
		for _, one := range sqlparse.SplitStatements(text) {
			b = message.AppendHidden(message.AppendForStatement(b, wire.Close, message.HiddenName), one)
		}
	}
	b = message.AppendForStatement(b, wire.Close, message.HiddenName)
	return wire.AppendFrame(b, wire.Sync, "")
}

// readColumn is roundTrip for a request that returns one column.
func (q *ownQueries) readColumn(request []byte, timeout time.Duration) (values []string, err error) {
	_, err = q.roundTrip(request, timeout, func(frame []byte) {
		values = append(values, strings.Join(wire.ParseTextRow(frame[wire.HeaderLen:]), ""))
	})
	return values, err
}

// awaitCancelDelivered waits until no cancel request is on its way to the session's server connection.
func (q *ownQueries) awaitCancelDelivered(deadline time.Time) error {
	for q.session.server.Canceling() {
		q.progress.yielded = true
		if !q.task.Wait(deadline) {
			return reactor.ErrTimeout
		}
	}
	return nil
}

// closeOnServer closes statements that may or may not exist after rollBack has discarded their replies. It
// reports whether the connection is idle afterwards.
func (q *ownQueries) closeOnServer(names []string) bool {
	if len(names) == 0 {
		return true
	}
	var request []byte
	for _, name := range names {
		request = message.AppendForStatement(request, wire.Close, name)
	}
	_, err := q.roundTrip(wire.AppendFrame(request, wire.Sync, ""), resetTimeout, nil)
	return err == nil && len(q.output.Unscanned()) == 0
}
