package server

import (
	"fmt"
	"io"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// maxRequest is how much may wait to be sent to the server before no more is
// taken from the client.
const maxRequest = 256 << 10

// burst is how often a turn goes on, and reads within one step, before others on its
// loop have their turn: neither a copy nor a node that never stops talking is to hold
// them up. That is up to some megabytes.
const burst = 16

// turn is a full-duplex pump between a client and a server. Its buffers are
// lent by the worker for as long as anything is under way.
type turn struct {
	session *session
	task    *reactor.Task
	running bool  // serve is under way, or has panicked; false during a login
	err     error // why the session ends

	input   input     // from the client
	ahead   lookahead // what is known of the batch that comes next
	pace    pace
	request []byte // to the server
	sent    int    // of request

	pipeline pipeline // what the server will answer
	current  current
	output   output // to the client
	inquiry  inquiry
	joining  joining
	ended    *sqlparse.Facts // of what ends the transaction in this batch whose server is lost

	leasing leasing       // the search for the batch's server
	waiting bool          // for that, in the eyes of all who count
	wait    wait          // its place among those of its crowd who do
	queued  time.Duration // so long the request under way has waited
	waiter  *pool.Waiter  // its place in a pool's line; the last one is kept for the next wait

	replay     replay // of the batch under way
	appeal     appeal
	disconnect disconnect
	resetting  bool // the server carries out server_reset_query
}

// lookahead is what gather has found out about the batch that begins behind what is taken.
type lookahead struct {
	facts   []*sqlparse.Facts // of its Query and Parse frames, for encode
	unnamed *sqlparse.Facts   // of the unnamed statement, as its frames leave it
	remarks remarks
	batch   batch
	reach   knownReach
	parsed  uint64 // texts by the parser, when others had their turn
}

// pace says what the turn waits for.
type pace struct {
	holding bool // the next frame waits for answers: see unsettled
	stalled bool // nothing goes on before the client says more, or has been silent for a while
	lulled  bool // it has been: the batch goes as far as it has come
	gaveWay bool // in the present step: what has come meanwhile is still to be looked at

	sequenceWait time.Time // until when the server connection stays after a write; see sequences.go
}

// current is about the batch that is being answered.
type current struct {
	failed   bool        // it has had an error
	owes     bool        // it is answered but for ReadyForQuery: see withhold
	early    int         // so many batches from here, the server tells what it can before the end, for our sake
	withheld *wire.Error // shown instead of the server's next error: see showError
	meter    meter
	signals  signals
	tag      []byte // CommandComplete that waits for ReadyForQuery; see expected.asQuery
}

// joining is what the batch under way does to its transaction block: see block.go.
type joining struct {
	tying   bool            // it makes its server the block's
	reading bool            // it takes a snapshot
	opening *sqlparse.Facts // BEGIN on a standby that the block may leave again
}

// replay says whether the batch under way may be sent to another server.
type replay int

const (
	replayNever   replay = iota // no: the client has seen something of its answer, or its bytes are gone
	replayLater                 // no, for the same reason; but the batches behind it are kept, and only read
	replayRefused               // if the server refuses it: some of it was sent
	replayUnsent                // yes: nothing of it was sent
	replayRead                  // yes: it only reads
	replayEach                  // yes, and so may each of those behind it, which only read as well
)

// unsent reports whether the batch may be sent again although the fate of what the
// server got is unknown.
func (r replay) unsent() bool { return r >= replayUnsent }

// whole reports whether all of the batch is kept, and none of its answer has been seen.
func (r replay) whole() bool { return r >= replayRefused }

func (r replay) reads() bool { return r >= replayRead }

// byBatch reports whether batches are kept each until it is answered.
func (r replay) byBatch() bool { return r == replayEach || r == replayLater }

// clear makes the turn ready for another session. It keeps the arrays, unless they have
// grown large.
func (u *turn) clear() {
	u.input.buffer.reset()
	if cap(u.request) > maxKept {
		u.request = nil
	}
	if cap(u.output.local) > maxKept {
		u.output.local = nil
	}
	clear(u.ahead.facts)
	*u = turn{input: input{buffer: u.input.buffer}, output: output{local: u.output.local[:0]},
		request: u.request[:0], pipeline: u.pipeline.fresh(), ahead: lookahead{facts: u.ahead.facts[:0]}, waiter: u.waiter}
}

// serve pumps until everything is answered. The error ends the session, but for errParked.
func (u *turn) serve() error {
	u.ahead.parsed = u.session.worker.srv.parser.Parsed()
	if u.leasing.lined {
		if err := u.proceed(); err != nil {
			return err
		}
	}
	for steps := 1; ; steps++ {
		if steps%burst == 0 {
			u.task.GiveWay()
		}
		moved, err := u.step()
		if err != nil {
			return err
		}
		if u.session.doomed != nil {
			return u.session.doomed
		}
		if u.settle() && !u.session.conn.Readable() {
			return nil
		}
		if !moved && !u.session.conn.Hung() {
			if u.receptive() && u.session.conn.Readable() {
				continue // there was no room for it before
			}
			steps = 0
			u.rest()
		} else if !moved {
			if err := u.outlive(); err != nil {
				return err
			}
		}
	}
}

// lull is after which silence in the middle of a batch the client is taken to wait for an
// answer. Only an error comes without Sync or Flush, and that comes at once.
const lull = 100 * time.Millisecond

// rest waits until there is something to do.
func (u *turn) rest() {
	switch {
	case !u.pace.sequenceWait.IsZero() && time.Now().Before(u.pace.sequenceWait) && !u.pace.stalled:
		u.task.Wait(u.pace.sequenceWait)
	case !u.pace.sequenceWait.IsZero() && !u.pace.stalled && u.pipeline.empty() && u.pipeline.boundary:
		u.awaitsSequenceCall() // the time is up
	case !u.pace.stalled:
		u.task.Wait(time.Time{})
	case !u.task.Wait(time.Now().Add(lull)):
		u.pace.lulled = true
	}
}

// step moves what can be moved, in every direction.
func (u *turn) step() (moved bool, err error) {
	u.pace.gaveWay = false
	if u.appeal.stalledOn != nil {
		u.rescue().escapeStall()
	}
	read, err := u.receive()
	if err != nil {
		return false, err
	}
	encoded, err := u.advance()
	if err != nil {
		return false, err
	}
	wrote, err := u.send()
	if err != nil {
		return false, err
	}
	relayed, err := u.relay()
	if err != nil {
		return true, err
	}
	asked := u.synchroniser().inquire() || u.notifier().catchUp()
	return read || encoded || wrote || relayed || asked || u.pace.gaveWay, nil
}

// starved reports whether the server can't go on without more from the client.
func (u *turn) starved() bool {
	return u.input.passing > 0 || u.pipeline.copying || !u.pipeline.boundary
}

// receptive reports whether there is room for what the client sends.
func (u *turn) receptive() bool {
	return len(u.input.buffer.room()) > 0 && len(u.request)-u.sent <= maxRequest
}

// receive reads what the client has sent, as far as there is room.
func (u *turn) receive() (bool, error) {
	if !u.receptive() {
		return false, nil
	}
	n, err := u.input.read(u.session.conn)
	u.pace.lulled = u.pace.lulled && n == 0
	u.session.crowd.counters.Received += uint64(n)
	if n > 0 {
		u.session.beats.inputs++
	}
	if err == io.EOF || err != nil && u.session.conn.Hung() {
		return n > 0, nil // see outlive
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", errGone, err)
	}
	return n > 0, nil
}

// take marks n bytes as encoded. They are kept while they might be needed again.
func (u *turn) take(n int) {
	u.input.taken += n
	if u.replay == replayNever || (u.replay == replayRefused && u.input.taken > bufferSize/2) {
		u.commit()
	}
}

// commit gives up the chance to send the batch again.
func (u *turn) commit() {
	u.replay = replayNever
	u.input.forget(u.input.taken)
}

// begin notes that the client is about to see something of the answer to the batch under
// way: that one can't be sent again any more.
func (u *turn) begin() {
	u.pipeline.undoable = u.pipeline.undoable[:0]
	if u.replay.byBatch() {
		u.replay = replayLater
		return
	}
	u.commit()
}

// finish notes that a batch is answered, although the client may still have to get
// that: those behind it are kept. end is that of its bytes.
func (u *turn) finish(end int) {
	u.pipeline.undoable, u.current.early = u.pipeline.undoable[:0], max(0, u.current.early-1)
	switch {
	case !u.replay.byBatch():
	case u.session.tx.status != wire.TxIdle && !u.session.tx.block.loose:
		u.commit()
	default:
		u.input.forget(max(0, end-u.input.before))
		u.output.answered = u.output.waiting()
		u.replay = replayEach
	}
}

// send writes what is meant for the server.
func (u *turn) send() (bool, error) {
	if u.sent == len(u.request) || u.session.server == nil {
		return false, nil
	}
	n, err := u.session.server.Conn.TryWrite(u.request[u.sent:])
	if u.sent += n; u.sent == len(u.request) {
		u.request, u.sent = u.request[:0], 0
	}
	if n > 0 && u.replay == replayUnsent {
		u.replay = replayRefused
	}
	if err != nil {
		return true, u.rescue().lost(err)
	}
	return n > 0, nil
}

// relay reads from the server and writes to the client.
func (u *turn) relay() (moved bool, err error) {
	for range burst {
		if !u.retains() {
			owed := !u.output.flushed()
			if blocked, err := u.flush(); blocked || err != nil {
				return moved, err
			}
			moved = moved || owed
		}
		s := u.session.server
		if s == nil {
			return moved, nil
		}
		n, err := s.Conn.TryRead(u.output.reply.room())
		if err != nil {
			return true, u.rescue().lost(err)
		}
		if n == 0 {
			return moved, nil
		}
		moved = true
		u.output.reply.w += n
		if err := u.decoder().scan(); err != nil {
			return true, err
		}
	}
	return moved, nil
}

// retains reports whether the client is not to see the beginning of an answer yet. The server
// has been made to tell it early, which must not cost the chance to send the batch again.
func (u *turn) retains() bool {
	return u.current.early == 1 && u.replay.reads() && u.output.waiting() < bufferSize/2
}

// flush writes to the client what is meant for it: local first, then the run of
// reply that was scanned. It reports whether something is left.
func (u *turn) flush() (blocked bool, err error) {
	if u.output.flushed() {
		return false, nil
	}
	if len(u.output.local) > 0 {
		u.output.detour()
		n, err := u.session.conn.TryWrite(u.output.local)
		u.gone(n)
		if err != nil {
			return false, fmt.Errorf("%w: %w", errGone, err)
		}
		u.output.local = u.output.local[:copy(u.output.local, u.output.local[n:])]
		return len(u.output.local) > 0, nil
	}
	n, err := u.session.conn.TryWrite(u.output.reply.data()[:u.output.scanned])
	if err != nil {
		return false, fmt.Errorf("%w: %w", errGone, err)
	}
	u.gone(n)
	u.output.scanned -= n
	u.output.reply.consume(n)
	return u.output.scanned > 0, nil
}

// gone notes that the client has got n bytes more.
func (u *turn) gone(n int) {
	u.session.crowd.counters.Sent += uint64(n)
	u.current.meter.sent += uint64(n)
	if u.output.answered -= n; u.output.answered < 0 {
		u.output.answered = 0
		u.begin()
	}
}

// settle ends the lease when nothing is under way, and reports whether the turn
// is over: everything answered, and nothing of the client's begun.
func (u *turn) settle() bool {
	s := u.session
	busy := !u.pipeline.empty() || u.input.passing > 0 || u.output.relaying > 0 || len(u.request) > 0 || u.pipeline.skipping || u.current.owes
	if busy || (s.server != nil && !u.pipeline.boundary) || u.awaitsSequenceCall() {
		return false
	}
	if s.server != nil && s.movable() && !u.hungUp() {
		if reset := &s.worker.srv.config().Reset; reset.Always {
			u.synchroniser().releaseReset(reset.Query)
		} else {
			u.release()
		}
	}
	return len(u.input.pending()) == 0 && u.output.flushed()
}

// release returns the server to its pool; what was encoded is forgotten.
func (u *turn) release() {
	s := u.session
	u.commit()
	if u.output.reply.w != u.output.reply.r+u.output.scanned {
		s.dropServer() // it has said something that nobody asked for
		return
	}
	u.returnServer()
}

// returnServer gives the server connection back to its pool. The session's idle_session_timeout
// is removed first, or it would end the connection just as another session starts to use it.
func (u *turn) returnServer() {
	const idleTimeout = "idle_session_timeout"
	s := u.session
	reusable := !u.hungUp()
	if value, set := s.server.Settings.Lookup(idleTimeout); reusable && set && value != "0" {
		u.output.detour()
		reusable = u.synchroniser().tell("SET "+idleTimeout+" = 0") == nil && len(u.output.reply.data()) == 0
		u.rescue().dropReply()
		s.server.Settings = s.server.Settings.With(idleTimeout, "0")
	}
	if !reusable {
		s.dropServer()
		return
	}
	server := s.part()
	server.Pool().Release(server)
}

// observe notes when an answer has shown something to the session. What counts is
// what its server's node was when it was chosen: an answer may come after the
// failover that has ended its epoch.
func (u decoder) observe(status wire.TxStatus) {
	s := u.session
	switch {
	case s.worker.srv.nodes() == 1: // no other can be behind it
		s.unobserved = true
		return
	case status != wire.TxIdle && s.chosen.role == cluster.Primary && !s.tx.block.loose:
		return
	}
	now := time.Now()
	if s.chosen.role != cluster.Primary {
		s.route.NoteRead(s.server.Node(), now, s.chosen.epoch)
		return
	}
	s.route.Observe(now, s.chosen.epoch, s.tx.wrote)
	if s.tx.wrote {
		s.worker.srv.writes.wrote(now)
	}
}

func (u *turn) primary() cluster.NodeID { return u.session.worker.srv.board.Current().Primary }
