package server

import (
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// A read with a row limit leaves the unnamed portal open on its standby. Drivers use that to get only the first row, and
// their next statement replaces the portal. The transaction block therefore stays free to move.
//
// If the next batch does anything else, the client may still want the other rows. The session then sets the standby's
// connection aside and continues on the primary. The messages for the portal go to that connection, until the portal is
// replaced or the transaction ends.

// portalUse says what a scanned batch does with the unnamed portal.
type portalUse struct {
	inherits bool // inherits is set if it uses the portal of an earlier batch.
	replaces bool // replaces is set if it drops that portal.
	open     bool // open is set if it may leave a portal with more rows.
}

// note records one frame of the batch.
func (u *portalUse) note(typ byte, body []byte) {
	switch {
	case dropsPortal(typ, body):
		u.replaces, u.open = true, typ == wire.Bind
	case usesPortal(typ, body):
		u.inherits = u.inherits || !u.replaces
		u.open = u.open && (typ == wire.Describe || message.HasRowLimit(body))
	}
}

// dropsPortal reports whether a frame, of which body may be only the beginning, drops the unnamed portal.
func dropsPortal(typ byte, body []byte) bool {
	return typ == wire.Query || (typ == wire.Bind && isUnnamed(body)) || (typ == wire.Close && string(body) == unnamedPortal)
}

// usesPortal reports whether a frame executes or describes the unnamed portal.
func usesPortal(typ byte, body []byte) bool {
	return (typ == wire.Execute && isUnnamed(body)) || (typ == wire.Describe && string(body) == unnamedPortal)
}

const unnamedPortal = "P\x00"

func isUnnamed(body []byte) bool { return len(body) > 0 && body[0] == 0 }

// portalLeftBy returns what the scanned batch leaves of the unnamed portal.
func (b *batch) portalLeftBy() state.Portal {
	switch {
	case !b.portal.open:
		return state.NoPortal
	case b.plansLate:
		return state.PortalPlansLate
	}
	return state.PlainPortal
}

// asidePortal is a connection to a standby that a session keeps only for its unnamed portal.
type asidePortal struct {
	server *pool.Conn
	gate   ddlproof.Gate // gate continues that of the lease. Concurrent DDL does not wait for the portal.
}

// keepPortal runs before a scanned batch of a movable block with an open portal is routed. It returns what the batch needs.
func (ex *exchange) keepPortal(need routing.Need) routing.Need {
	s, use := ex.session, ex.ahead.batch.portal
	if use.replaces && !use.inherits {
		s.Tx.DropPortal()
		return need
	}
	if s.server != nil && s.onStandby() && s.worker.asidePortals[s] == nil {
		s.setPortalAside()
	}
	return routing.Write // The standby's pool may have no second connection.
}

func (s *session) setPortalAside() {
	if !s.Unpinned() { // No other client may use the connection.
		s.dropServer()
		return
	}
	p := &asidePortal{gate: s.server.Gate}
	if s.Tx.Portal() == state.PortalPlansLate {
		p.gate.MarkUnsafe()
	}
	p.server = s.detachServer()
	p.server.Plans.SettingsReverted(true)
	p.server.Socket.Idle(nil) // The portal's next use notices if the connection has ended.
	if s.worker.asidePortals == nil {
		s.worker.asidePortals = map[*session]*asidePortal{}
	}
	s.worker.asidePortals[s] = p
}

// releasePortalIfDropped gives up the connection of a portal that no longer exists.
func (s *session) releasePortalIfDropped() {
	if len(s.worker.asidePortals) == 0 || (s.Tx.Portal() != state.NoPortal && !s.closed()) {
		return
	}
	if p := s.worker.asidePortals[s]; p != nil {
		delete(s.worker.asidePortals, s)
		endAndRelease(p.server, wire.AppendQuery(nil, "ROLLBACK"))
	}
}

// endsPortal reports whether the next frame drops the open portal, or follows the end of its transaction.
func (ex *exchange) endsPortal(typ byte, body []byte) bool {
	return dropsPortal(typ, body) || ex.pipeline.AnyBatch((*state.Effects).Ends)
}

func (s *session) dropPortal() {
	s.Tx.DropPortal()
	s.releasePortalIfDropped()
}

// answerFromPortal answers a frame for a portal that is not on the session's server connection, once the client has
// all earlier replies.
func (ex *exchange) answerFromPortal(frame []byte) (frameResult, error) {
	s := ex.session
	if ex.pipeline.ClientWaiting() || !ex.output.Flushed() {
		return needsAllReplies, nil
	}
	ex.retry.disable()
	ex.progress.yielded = true
	var refusal *wire.Error
	switch p := s.worker.asidePortals[s]; {
	case s.Tx.Status() == wire.TxFailed:
		refusal = pgerr.Aborted()
	case p == nil:
		refusal = pgerr.PortalLost()
	default:
		var err error
		if refusal, err = ex.relayPortal(p, frame); err != nil {
			return 0, err
		}
	}
	if refusal != nil { // The transaction must fail on the primary too.
		ex.pipeline.Expect(ex.request.rejectParse(message.HiddenName, refusal))
	}
	ex.retry.consumeInput(len(frame))
	return advanced, nil
}

// relayPortal sends a frame to the portal's connection, and the reply to the client. It returns the error that the
// client gets instead of the rest. err ends the session.
func (ex *exchange) relayPortal(p *asidePortal, frame []byte) (refusal *wire.Error, err error) {
	s := ex.session
	var reply stream.Output
	p.server.Socket.Attach(ex.task)
	request := wire.AppendFrame(append([]byte(nil), frame...), wire.Sync, "")
	failure := ex.task.Write(p.server.Socket, request, time.Now().Add(resetTimeout))
	if failure == nil {
		refusal, failure = ex.pumpPortal(p, &reply)
	}
	if failure == nil {
		p.server.Socket.Idle(nil)
		return refusal, nil
	}
	delete(s.worker.asidePortals, s)
	s.cluster.pools.Cancel(p.server)
	p.server.Pool().Discard(p.server)
	switch {
	case s.terminateErr != nil, errors.Is(failure, pgerr.ErrClientGone):
		return nil, failure
	case reply.Streaming() || !reply.Flushed(): // An error cannot be sent in the middle of a frame.
		return nil, pgerr.ErrClientGone
	}
	if e, isWire := errors.AsType[*wire.Error](failure); isWire {
		return pgerr.AsClientError(e), nil
	}
	return pgerr.PortalLost(), nil
}

// pumpPortal relays a reply up to its ReadyForQuery. It returns the server's error, and why the connection is unusable.
func (ex *exchange) pumpPortal(p *asidePortal, reply *stream.Output) (refusal *wire.Error, failure error) {
	s := ex.session
	for ready := false; !ready || !reply.Flushed(); {
		switch {
		case s.terminateErr != nil:
			return nil, s.terminateErr
		case s.conn.HungUp():
			return nil, pgerr.ErrClientGone
		case reply.Flushed() && !reply.Streaming() && ex.dropHeldCancels():
			return nil, pgerr.Canceled()
		}
		var n int
		if reply.Flushed() {
			n, failure = reply.Fill(p.server.Socket)
			if failure == nil {
				ready, failure = p.scan(reply, &refusal)
			}
		} else {
			n, _, failure = reply.Flush(s.conn)
			if failure != nil {
				failure = pgerr.ErrClientGone
			}
		}
		if failure != nil {
			return nil, failure
		}
		if n == 0 {
			ex.task.Wait(time.Time{})
		} else {
			ex.task.Yield()
		}
	}
	return refusal, nil
}

// scan marks the part of a reply that is for the client, and reports whether the reply is complete. It stores an error
// in refusal.
func (p *asidePortal) scan(reply *stream.Output, refusal **wire.Error) (ready bool, err error) {
	if passes, _ := p.gate.Check(time.Now()); !passes {
		return false, pgerr.StandbyExposed(p.server.Node())
	}
	for {
		if reply.Streaming() && !reply.AdvanceLargeFrame() {
			return false, nil
		}
		b := reply.Unscanned()
		typ, size := wire.Peek(b)
		switch {
		case reply.Streaming():
		case size < 0, size > stream.MaxErrorFrame && typ != wire.DataRow:
			return false, pgerr.Desync("invalid message length")
		case size == 0:
			return false, nil
		case size > len(b) && typ == wire.DataRow:
			reply.StreamFrame(size)
		case size > len(b):
			reply.Reserve(size)
			return false, nil
		case typ == wire.ErrorResponse:
			*refusal = wire.ParseError(b[wire.HeaderLen:size])
			if pgerr.IsConnFatal(*refusal) {
				return false, pgerr.PortalLost()
			}
			reply.ConsumeFrame(b[:size], false)
		case typ == wire.ReadyForQuery:
			reply.ConsumeFrame(b[:size], false)
			return true, nil
		default:
			reply.ConsumeFrame(b[:size], typ != wire.ParameterStatus)
		}
	}
}
