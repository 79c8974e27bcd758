package server

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
)

// A read may be sent to a standby behind the proof that the standby is fresh; see positions.go. The standby
// runs the read whatever the answer is, so the batch stays ready for a retry, and the client sees nothing
// until the proof has been judged.

// maxProofWait limits the wait on the standby, during which a cancel request is held back.
const maxProofWait = 20 * time.Millisecond

// maxUnprovenTime is how long a read may usually take, and how long pgherd lets it run after a failed proof. A slower
// read waits for a poll instead, which adds little to its time.
const maxUnprovenTime = 50 * time.Millisecond

// earlierWait is what the next search for a server connection must know of a batch that has already waited for
// a standby.
type earlierWait struct {
	began     time.Time // began is when the wait began. The batch carries no further proof.
	canceled  bool      // canceled is set if the client has sent a cancel request meanwhile.
	firstRead bool      // See leaseSearch.
}

// mayCarryProof returns routing.Input.CarriesProof for the scanned batch.
func (ex *exchange) mayCarryProof() bool {
	s := ex.session
	if !ex.running || ex.ahead.batch.unnamed == unnamedBoth || s.Tx.Tied() || !s.Unpinned() {
		return false // The batch could not be retried.
	}
	if !ex.ahead.acceptsProof() {
		return false
	}
	f := ex.ahead.routingInfo.soleStatement()
	return f == nil || s.worker.recentTimes.Estimate(s.group, f.Normalized()) < maxUnprovenTime
}

// sendProof sends the proof that a route asks for, if any, ahead of the batch and of its deferred BEGIN.
func (p *positionTracker) sendProof(route routing.Route, now time.Time) {
	if route.MustReplay == 0 {
		return
	}
	p.request.buf = wire.AppendFrame(p.appendProof(p.request.buf, route), wire.Sync, "")
	p.query = positionQuery{on: p.session.server, proves: route.MustReplay, sent: now}
	p.expectAnswer()
}

func (p *positionTracker) appendProof(b []byte, route routing.Route) []byte {
	wait := min(route.WaitLimit, maxProofWait).Milliseconds()
	var lsn [8]byte
	var milliseconds [4]byte
	binary.BigEndian.PutUint64(lsn[:], uint64(route.MustReplay))
	binary.BigEndian.PutUint32(milliseconds[:], uint32(wait))
	return p.appendQuery(b, awaitReplayName, sql.AwaitReplay, lsn[:], milliseconds[:])
}

// recordProof reports whether an answer proves that the session's standby has replayed a position.
func (p *positionTracker) recordProof(mustReplay cluster.LSN, answer positionRow) bool {
	s := p.session
	token := cluster.Token{Epoch: s.leasedNode.epoch, LSN: mustReplay}
	proof := cluster.ReplayProof{Replayed: answer.lsn, Receiver: answer.receiver}
	return !p.user.onReplacedStandby() && p.topology.Position(s.server.Node()).RecordProof(token, proof)
}

var errUnproven = errors.New("the standby has not replayed what the session must see")

// judgeProof lets the batch's reply pass if the standby is fresh. Otherwise it discards the reply, and has the
// batch routed again, for what is left of routing.catchup_wait.
func (ex *exchange) judgeProof(q positionQuery) error {
	s := ex.session
	if ex.positions.recordProof(q.proves, q.answer) {
		ex.countProven(&q)
		ex.emitLocalIfSafe()
		return nil
	}
	s.cluster.topology.RequestPoll(time.Now())
	if !ex.retry.canMove() {
		return ex.handleConnLost(errUnproven)
	}
	ex.spendRetry(routing.NotFresh, pgerr.NotRetried(int(s.server.Node()), routing.NotFresh.String()))
	ex.fallback.wait = earlierWait{began: cmp.Or(ex.leasing.catchupBegan, q.sent), firstRead: ex.leasing.firstRead}
	ex.read.Reset()
	names := ex.outstandingServerNames()
	reusable := ex.leavesNoTrace() && ex.rollBack(maxUnprovenTime) && ex.queries.closeOnServer(names)
	if !reusable {
		s.cluster.pools.Cancel(s.server)
	}
	ex.fallback.wait.canceled = ex.dropHeldCancels()
	ex.retryElsewhere(reusable, names...)
	return nil
}
