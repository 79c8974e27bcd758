package server

import (
	"fmt"
	"io"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/server/internal/writes"
)

// maxUnsentBytes is how many bytes may wait to be sent to the server before pgherd stops reading from
// the client.
const maxUnsentBytes = 256 << 10

// maxStepsPerYield limits how many steps an exchange takes before it yields to other sessions on its
// event loop, and how many reads one step makes. Neither a COPY nor an endless result may starve those
// sessions. The limit amounts to a few megabytes.
const maxStepsPerYield = 16

// exchange is one request cycle: it pumps messages in both directions between a client and a server
// connection until every request is answered. The worker lends it to the session, with its buffers, for
// that time.
type exchange struct {
	session *session
	task    *reactor.Task
	running bool  // running is set while serve runs, and stays set if serve panics. It is false during login.
	err     error // err is the error that ends the session, or errParked.

	// Each of these parts has one concern, and its fields show what else it uses; see bind.
	ahead     lookahead     // ahead scans the next batch.
	request   requestWriter // request holds the bytes to send to the server.
	queries   ownQueries
	retry     retryBuffer // retry says whether the current batch can be sent again.
	guards    statementGuards
	positions positionTracker
	isolation isolator
	lostTx    lostTransaction
	prepared  preparer

	input    stream.Input // input holds the bytes read from the client.
	progress waitState

	pipeline    pipeline.Queue // pipeline holds the outstanding replies.
	current     replyState
	output      stream.Output // output holds the bytes to send to the client.
	stateQuery  state.QueryResult
	described   describedRead
	blockChange state.BlockChange
	unannounced *DDL                 // unannounced is DDL of which the siblings do not know yet, or nil.
	concurrent  *concurrentStatement // concurrent is nil unless such DDL waits or runs.

	leasing leaseSearch // leasing is the search for the batch's server connection.

	// freshUntil is an offset in the input. The session's node is known to be fresh enough for the
	// messages that begin before it, because they had arrived when that was checked.
	freshUntil int
	// visibleUntil is the same for the primary; see primary_visibility.go.
	visibleUntil int
	commit       writes.Commit
	parts        queryParts
	// skippedParse is set if the failed batch has an unnamed Parse, so that its Bind is not for the earlier statement.
	skippedParse bool

	read *cache.Read // read is nil until the exchange first consults the result cache. It is kept for reuse.

	presence   presence
	meter      stats.Meter
	timing     readTiming
	fallback   fallback
	disconnect disconnect
	// heldCancels holds the callbacks of the cancel requests that cannot be sent yet; see cancel.go.
	heldCancels []func()
}

// waitState says what the exchange is waiting for.
type waitState struct {
	awaitingReplies bool // awaitingReplies is set if the next message must wait for earlier replies; see mustWaitForNames.
	// keepsServer is set if the next message waits for replies, and must then have the same server connection.
	keepsServer bool
	// awaitingClient is set if no progress is possible until the client sends more or midBatchTimeout
	// passes.
	awaitingClient bool
	clientSilent   bool // clientSilent is set once midBatchTimeout has passed. The incomplete batch is then sent as it is.
	// yielded is set if the exchange yielded in this step, so it must check for new input before it waits.
	yielded     bool
	warning     bool // warning is set while a write is held back; see announceWrite.
	suspended   bool // suspended is set while the exchange waits in awaitResume.
	leadingSize int  // leadingSize is how much of a streamed Query must arrive before it is examined again.
	// standInAt is when the primary takes the batch over from a silent standby, or zero; see stand_in.go.
	standInAt time.Time
}

// replyState is the state of the batch that is being answered.
type replyState struct {
	failed  bool // failed is set if the batch has had an error.
	begun   bool // begun is set once the server has sent a reply to one of the client's messages.
	commits commitSigns
	// undoesSyntaxCheck is set if the batch is a syntax check that has failed its transaction on purpose.
	undoesSyntaxCheck bool
	// readyDeferred is set if only the batch's ReadyForQuery remains to be sent; see withholdReady.
	readyDeferred bool
	// earlyReplyIn counts down to the last batch whose replies pgherd requested before the batch's end: 1
	// means the current batch, and 0 means none. See holdsBackReply.
	earlyReplyIn int
	// replacementErr is sent to the client instead of the server's next error; see forwardError.
	replacementErr *wire.Error
	signals        signalOutcome
}

// bind gives a cleared exchange to a session, and gives each part what it may use.
func (ex *exchange) bind(s *session, t *reactor.Task) {
	ex.session, ex.task = s, t
	backend, c := &s.backendState, s.cluster
	l, r, p := &ex.ahead, &ex.request, &ex.positions
	l.session, l.routing, l.judge, l.policy, l.topology = backend, &s.routing, s, s, c.topology
	l.parser, l.task, l.input, l.progress = s.worker.parser, t, &ex.input, &ex.progress
	r.session, r.pipeline, r.limits = backend, &ex.pipeline, s.worker
	p.session, p.routing, p.user, p.topology, p.writes, p.changed = backend, &s.routing, s, c.topology, c.writes, c.changed
	p.input, p.request, p.pipeline = &ex.input, r, &ex.pipeline
	ex.isolation = isolator{session: backend, judge: s, ahead: l, request: r, pipeline: &ex.pipeline}
	ex.queries = ownQueries{session: s, task: t, output: &ex.output, progress: &ex.progress}
	ex.retry = retryBuffer{session: s, input: &ex.input, pipeline: &ex.pipeline}
	ex.guards.session, ex.guards.input, ex.guards.pipeline = s, &ex.input, &ex.pipeline
	ex.lostTx = lostTransaction{session: s, ahead: &ex.ahead, output: &ex.output, pipeline: &ex.pipeline}
	ex.prepared = preparer{session: s, retry: &ex.retry, request: &ex.request, pipeline: &ex.pipeline}
}

// clear resets the exchange for another session. It keeps the buffers unless they have grown large.
func (ex *exchange) clear() {
	ex.abandonCommit()
	ex.ahead.clearFacts()
	ex.guards.slots.Release()
	ex.read.Reset()
	ex.dropHeldCancels()
	input, output, request := ex.input.Emptied(), ex.output.Emptied(), stream.Emptied(ex.request.buf)
	queue, facts, waiter, read := ex.pipeline.Emptied(), ex.ahead.facts, ex.leasing.waiter, ex.read
	*ex = exchange{} // A literal with those values would be built on the stack and copied.
	ex.input, ex.output, ex.request.buf = input, output, request
	ex.pipeline, ex.ahead.facts, ex.leasing.waiter, ex.read = queue, facts, waiter, read
}

// serve is the life of a request. It repeats the following steps until every request is answered.
// Any error other than errParked ends the session.
func (ex *exchange) serve() error {
	s := ex.session
	ex.ahead.parsedAtYield = s.worker.parser.Parsed()
	if ex.leasing.inQueue { // The exchange was parked in step 2.
		if err := ex.resumeDispatch(); err != nil {
			return err
		}
	}
	for steps := 1; ; steps++ {
		if steps%maxStepsPerYield == 0 {
			ex.task.Yield()
		}
		ex.progress.yielded = false
		if ex.fallback.stalledOn != nil {
			ex.escapeStall()
		}
		// 1. Read from the client.
		read, err := ex.receive()
		if err != nil {
			return err
		}
		// 2. Answer each message locally, or route its batch, lease a server connection, encode the
		// message for it and queue the expected reply.
		encoded, err := ex.dispatchFrames()
		if err != nil {
			return err
		}
		// 3. Write to the server.
		wrote, err := ex.send()
		if err != nil {
			return err
		}
		// 4. Check the server's replies against the queue, apply the effects of each answered batch to
		// the session, and write to the client. A batch that has to be retried returns to step 2.
		relayed, err := ex.relay()
		if err != nil {
			return err
		}
		if !ex.guards.slots.Empty() && (s.server == nil || ex.pipeline.Idle()) { // Its batch has failed or will be retried.
			ex.guards.slots.Release()
		}
		ex.finishConcurrent() // A statement that pgherd has refused gets no reply from the server.
		if ex.heldCancels != nil {
			ex.forwardHeldCancels()
		}
		// 5. After a transaction, ask the server for unknown state, and deliver notifications.
		asked := ex.queryState() || ex.sendWithheldReady()
		if s.terminateErr != nil {
			return s.terminateErr
		}
		// 6. Release the server connection, unless the session is tied to it.
		if ex.releaseIfDone() && !s.conn.Readable() {
			return nil
		}
		// 7. Wait if nothing has happened.
		switch moved := read || encoded || wrote || relayed; {
		case moved || asked || ex.progress.yielded:
		case s.conn.HungUp():
			if err := ex.waitAfterDisconnect(); err != nil {
				return err
			}
		case ex.canReceive() && s.conn.Readable(): // The input buffer was full earlier and has room now.
		default:
			steps = 0
			ex.waitForEvent()
		}
	}
}

// midBatchTimeout is how long a client may be silent in the middle of a batch before pgherd assumes
// that it is waiting for a reply. Without Sync or Flush, the only possible reply is an error, which
// PostgreSQL sends at once.
const midBatchTimeout = 100 * time.Millisecond

// waitForEvent waits until the exchange may be able to make progress.
func (ex *exchange) waitForEvent() {
	switch holdUntil := ex.isolation.sequenceDeadline; {
	case !ex.progress.standInAt.IsZero():
		ex.awaitStandbyReply()
	case !holdUntil.IsZero() && time.Now().Before(holdUntil) && !ex.progress.awaitingClient:
		ex.task.Wait(holdUntil)
	case !holdUntil.IsZero() && !ex.progress.awaitingClient && ex.pipeline.Idle():
		ex.isolation.awaitsSequenceCall() // the time is up
	case !ex.progress.awaitingClient:
		ex.task.Wait(time.Time{})
	case !ex.task.Wait(time.Now().Add(midBatchTimeout)):
		ex.progress.clientSilent = true
	}
}

// serverNeedsInput reports whether the server cannot continue without more input from the client.
func (ex *exchange) serverNeedsInput() bool {
	return ex.input.FrameRemaining() > 0 || ex.pipeline.AwaitingCopyData() || !ex.pipeline.AtBoundary()
}

// canReceive reports whether there is room for more input from the client.
func (ex *exchange) canReceive() bool {
	return ex.input.HasRoom() && ex.request.hasRoom()
}

// receive reads from the client as much as fits into the input buffer.
func (ex *exchange) receive() (bool, error) {
	if !ex.canReceive() {
		return false, nil
	}
	n, err := ex.input.Read(ex.session.conn)
	ex.progress.clientSilent = ex.progress.clientSilent && n == 0
	ex.session.group.Counts().Received += uint64(n)
	if n > 0 {
		ex.session.activity.inputs++
	}
	if err == io.EOF || (err != nil && ex.session.conn.HungUp()) {
		return n > 0, nil // waitAfterDisconnect handles the disconnect.
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", pgerr.ErrClientGone, err)
	}
	return n > 0, nil
}

// send writes pending request bytes to the server connection.
func (ex *exchange) send() (bool, error) {
	if err := ex.announceWrite(); err != nil {
		return false, err
	}
	if ex.request.empty() || ex.session.server == nil || ex.session.server.Canceling() {
		return false, nil
	}
	ex.beginCommit()
	n, err := ex.request.write()
	if n > 0 && ex.retry.mode == retryUnsent {
		ex.retry.mode = retryIfRejected
	}
	if err != nil {
		return true, ex.handleConnLost(err)
	}
	return n > 0, nil
}

// relay reads from the server and writes to the client.
func (ex *exchange) relay() (moved bool, err error) {
	for range maxStepsPerYield {
		if !ex.holdsBackReply() {
			hadOutput := !ex.output.Flushed()
			if blocked, err := ex.flush(); blocked || err != nil {
				ex.session.cluster.writes.MarkEarly(&ex.commit) // The server's reply stays unread meanwhile.
				return moved, err
			}
			moved = moved || hadOutput
		}
		s := ex.session.server
		if s == nil {
			return moved, nil
		}
		n, err := ex.output.Fill(s.Socket)
		if err != nil {
			return true, ex.handleConnLost(err)
		}
		if n == 0 {
			return moved, nil
		}
		moved = true
		if admitted, err := ex.admitReply(); !admitted {
			return true, err
		}
		err = ex.scanReplies()
		ex.recordEarlyCommit()
		ex.announceDDL()
		if err != nil {
			return true, err
		}
		ex.finishConcurrent()
	}
	return moved, nil
}

// admitReply returns when the bytes that have arrived may be scanned. If they must not, it has the batch retried or
// failed. An error ends the session.
func (ex *exchange) admitReply() (admitted bool, err error) {
	s := ex.session
	isHeld := ex.mustHoldReply()
	if isHeld || s.needsProof() { // Each proof must follow the last of these bytes.
		ex.readAhead()
	}
	if s.needsProof() {
		if err := ex.awaitProof(); err != nil {
			return false, ex.handleConnLost(err)
		}
	}
	switch {
	case isHeld:
		return ex.admitLinearizable()
	case s.onStandby() && s.routing.Consistency != config.ConsistencyLinearizable:
		s.cluster.noteShown(s.server.Node())
	}
	return true, nil
}

// holdsBackReply reports whether to keep the start of a reply from the client for now. pgherd may have requested
// that part early, and forwarding it would make the batch impossible to retry.
func (ex *exchange) holdsBackReply() bool {
	moreFollows := !ex.pipeline.Empty() || ex.progress.awaitingReplies
	return ex.current.earlyReplyIn > 0 && moreFollows && ex.retry.mode.readOnly() &&
		ex.output.PendingBytes() < stream.BufferSize/2
}

// flush writes the pending output to the client, and reports whether some of it did not fit.
func (ex *exchange) flush() (blocked bool, err error) {
	if ex.output.Flushed() {
		return false, nil
	}
	n, unsettled, err := ex.output.Flush(ex.session.conn)
	ex.meter.CountSent(ex.session.group, n)
	if unsettled {
		ex.retry.markReplyVisible()
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", pgerr.ErrClientGone, err)
	}
	return !ex.output.Flushed(), nil
}
