package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/writes"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// parts holds the parts of an exchange without a session, an event loop or a server. Node 0 is the primary.
type parts struct {
	backend  backendState
	routing  routing.Session
	topology *cluster.Topology
	pipeline pipeline.Queue
	fake     fakeSurroundings

	ahead     lookahead
	request   requestWriter
	isolation isolator
	positions positionTracker
}

const partsEpoch cluster.Epoch = 1

// partsReceiver is the process ID of the standby's WAL receiver.
const partsReceiver = 4711

// newParts returns parts whose session has leased a connection to a node, unless that is NoNode.
func newParts(leased cluster.NodeID) *parts {
	p := &parts{backend: backendState{Session: state.New(), id: 1}, routing: routing.NewSession(config.ConsistencySession),
		pipeline: pipeline.New(), fake: fakeSurroundings{parser: sqlparse.New(100), maxPrepared: 100}}
	p.backend.Settings.FollowReload(0, "read committed")
	p.topology = cluster.NewTopology([]cluster.Node{{ID: 0}, {ID: 1}}, time.Now())
	roles := []cluster.Role{cluster.Primary, cluster.Standby}
	p.topology.Publish(&cluster.Snapshot{Epoch: partsEpoch, Primary: 0, Nodes: []cluster.NodeState{
		{Node: cluster.Node{ID: 0}, Status: cluster.Up, Role: roles[0]}, {Node: cluster.Node{ID: 1}, Status: cluster.Up, Role: roles[1]}}})
	p.topology.RecordSample(0, cluster.Sample{Epoch: partsEpoch, LSN: 1000, WAL: cluster.WALSizes{Block: 8 << 10, Segment: 16 << 20}})
	p.topology.RecordSample(1, cluster.Sample{Epoch: partsEpoch, LSN: 1000, Receiver: partsReceiver})
	if leased != cluster.NoNode {
		p.backend.server, p.backend.leasedNode = &pool.Conn{Key: pool.Key{Node: leased}}, chosenNode{partsEpoch, leased, roles[leased]}
	}
	p.ahead = lookahead{session: &p.backend, routing: &p.routing, judge: &p.fake, policy: &p.fake, topology: p.topology,
		parser: &p.fake, input: &p.fake, progress: &waitState{}}
	p.request = requestWriter{session: &p.backend, pipeline: &p.pipeline, limits: &p.fake}
	p.isolation = isolator{session: &p.backend, judge: &p.fake, ahead: &p.ahead, request: &p.request, pipeline: &p.pipeline}
	p.positions = positionTracker{session: &p.backend, routing: &p.routing, user: &p.fake, topology: p.topology,
		writes: writes.NewTracker(time.Now().Add(-time.Hour)), changed: &p.fake, input: &p.fake, request: &p.request, pipeline: &p.pipeline}
	return p
}

func (p *parts) facts(query string) *sqlparse.Facts { return p.fake.parse([]byte(query)) }

// scan scans the messages as the client's next batch.
func (p *parts) scan(t *testing.T, messages ...[]byte) (need routing.Need, complete bool) {
	t.Helper()
	p.fake.pending = concat(messages...)
	need, complete, err := p.ahead.scanBatch(false)
	if err != nil {
		t.Fatal(err)
	}
	return need, complete
}

// sent returns the types of the messages for the server.
func (p *parts) sent() (types string) {
	for b := p.request.buf; len(b) > 0; {
		typ, size := wire.Peek(b)
		types, b = types+string(typ), b[size:]
	}
	return types
}

func (p *parts) hasSent(text string) bool { return strings.Contains(string(p.request.buf), text) }

// fakeSurroundings implements the interfaces of the parts. In its catalog, folded is an IMMUTABLE function, and all
// other names are plain tables.
type fakeSurroundings struct {
	parser          *sqlparse.Parser
	pending         []byte
	maxPrepared     int
	standbyReplaced bool
	counted, woken  int
}

func (s *fakeSurroundings) parse(query []byte) *sqlparse.Facts { return s.parser.Parse(query) }

func (s *fakeSurroundings) reach(f *sqlparse.Facts) routing.Reach {
	for _, called := range f.Functions {
		if called.Name == "folded" {
			return routing.ReachImmutable
		}
	}
	return routing.ReachOfText(f)
}

func (*fakeSurroundings) resolveFacts(f *sqlparse.Facts) *sqlparse.Facts       { return f }
func (*fakeSurroundings) sideEffects(*sqlparse.Facts) (e sqlparse.SideEffects) { return e }
func (*fakeSurroundings) isHeavy(*sqlparse.Facts) bool                         { return false }
func (*fakeSurroundings) usesSubscriptions(*sqlparse.Facts) bool               { return false }
func (*fakeSurroundings) catalog() *routing.Catalog                            { return nil }
func (*fakeSurroundings) catalogVersion() uint64                               { return 0 }
func (*fakeSurroundings) catalogEntry() *catalog.Entry                         { return nil }
func (*fakeSurroundings) followReload()                                        {}
func (*fakeSurroundings) inStatementMode() bool                                { return false }
func (*fakeSurroundings) defersBegin() bool                                    { return true }
func (*fakeSurroundings) positionSparesPoll() bool                             { return true }
func (*fakeSurroundings) Parsed() uint64                                       { return 0 }
func (*fakeSurroundings) Reserve(int)                                          {}
func (s *fakeSurroundings) Pending() []byte                                    { return s.pending }
func (s *fakeSurroundings) maxPreparedStatements() int                         { return s.maxPrepared }
func (s *fakeSurroundings) onReplacedStandby() bool                            { return s.standbyReplaced }
func (s *fakeSurroundings) countStatement(*sqlparse.Facts)                     { s.counted++ }
func (s *fakeSurroundings) Broadcast()                                         { s.woken++ }

func TestLookaheadAlone(t *testing.T) {
	const read, lockThenRead = "SELECT n FROM t", "LOCK t IN ACCESS SHARE MODE; SELECT n FROM t"
	type result struct {
		need                                 routing.Need
		complete, outlastsPlan, acceptsProof bool
	}
	for _, c := range []struct {
		name    string
		inBlock bool // inBlock is set if pgherd has answered a BEGIN itself.
		batch   []byte
		want    result
	}{
		{"a read", false, mQuery(read), result{routing.Read, true, false, true}},
		{"a write", false, mQuery("UPDATE t SET n = 1"), result{routing.Write, true, false, true}},
		{"a locking read", false, mQuery(read + " FOR UPDATE"), result{routing.Write, true, false, true}},
		{"two reads in a Query", false, mQuery(read + "; " + read), result{routing.Read, true, true, true}},
		{"two reads in a batch", false, mStatements(read + "; " + read), result{routing.Read, true, true, true}},
		{"a read and then a write", false, mStatements(read + "; DELETE FROM t"), result{routing.Write, true, true, true}},
		{"a batch without its end", false, mParse("", read), result{routing.Read, false, false, true}},
		{"a Bind before Flush", false, concat(mParse("", read), mBind("", ""), mFlush()), result{routing.Write, true, false, true}},
		{"a read in a block", true, mQuery(read), result{routing.Read, true, false, true}},
		{"a snapshot in the middle of a Query", true, mQuery(lockThenRead), result{routing.Write, true, true, false}},
	} {
		p := newParts(cluster.NoNode)
		if c.inBlock {
			p.backend.Tx.Begin(sqlparse.Modes{})
		}
		need, complete := p.scan(t, c.batch)
		if got := (result{need, complete, p.ahead.outlastsPlan(), p.ahead.acceptsProof()}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestLookaheadKeepsFactsInOrder(t *testing.T) {
	p := newParts(cluster.NoNode)
	p.scan(t, mStatements("SELECT 1; DELETE FROM t"))
	got := [...]sqlparse.Kind{p.ahead.peekFacts(nil).Kind, p.ahead.nextFacts(nil).Kind, p.ahead.nextFacts(nil).Kind,
		p.ahead.nextFacts([]byte("VACUUM")).Kind} // The scan has not seen the last one.
	if want := [...]sqlparse.Kind{sqlparse.Select, sqlparse.Select, sqlparse.Delete, sqlparse.Vacuum}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRequestWriterPlacesHiddenStatements(t *testing.T) {
	const executed = "CPBECC" // The Close messages are for the hidden statement and its portal.
	for _, c := range []struct {
		status           wire.TxStatus
		snapshot, simple bool
		next, want       string
	}{
		{wire.TxIdle, false, true, "LOCK t", "Q"},
		{wire.TxActive, false, false, "SELECT 1", executed},
		{wire.TxActive, false, true, "SELECT 1", executed + "S"},
		{wire.TxActive, false, true, "LOCK t", ""},
		{wire.TxActive, false, true, "SET TRANSACTION READ ONLY", ""},
		{wire.TxActive, true, true, "LOCK t", executed + "S"},
		{wire.TxActive, true, false, "VACUUM", ""},
		{wire.TxFailed, true, true, "SELECT 1", ""},
	} {
		p := newParts(0)
		p.backend.Tx.Advance(c.status, false)
		if c.snapshot {
			p.backend.Tx.NoteSnapshot()
		}
		ran := p.request.runHiddenBefore(discardPlans, p.facts(c.next), c.simple)
		if got := p.sent(); got != c.want || ran != (c.want != "") {
			t.Errorf("%+v: sent %q, and reported %v", c, got, ran)
		}
	}
}

func TestRequestWriterEvictsStatements(t *testing.T) {
	p := newParts(0)
	p.fake.maxPrepared = 1
	for _, c := range []struct{ begin, want string }{{"BEGIN", "PBE"}, {"BEGIN", "BE"}, {"BEGIN READ ONLY", "CPBE"}} {
		p.request.discard()
		if p.request.sendBlockPrefix(c.begin); p.sent() != c.want {
			t.Errorf("%s: sent %q, want %q", c.begin, p.sent(), c.want)
		}
	}
}

func TestIsolatorDiscardsPlansOfOtherSettings(t *testing.T) {
	tenant := func(name string) pool.Settings { return pool.NewSettings(map[string]string{"app.tenant": name}) }
	const folded, plain = "SELECT folded('A')", "SELECT n FROM t"
	for _, c := range []struct {
		first, nextTenant string
		want              bool
	}{{folded, "b", true}, {folded, "a", false}, {plain, "b", false}} {
		p := newParts(0)
		p.backend.server.Settings = tenant("a")
		if err := p.isolation.isolate(p.facts(c.first), true); err != nil || !p.request.empty() {
			t.Fatalf("%+v: on a new connection, got %v and sent %q", c, err, p.sent())
		}
		p.backend.server.Settings = tenant(c.nextTenant)
		if p.isolation.discardForeignState(); p.hasSent(discardPlans) != c.want {
			t.Errorf("%+v: sent %q", c, p.request.buf)
		}
	}
}

func TestIsolatorGuardsSequenceValues(t *testing.T) {
	for _, c := range []struct {
		mixed       bool // mixed is set if the backend may have the values of other sessions.
		query       string
		wantDiscard bool
	}{{true, "SELECT n FROM t", true}, {true, "SELECT 1", false}, {false, "SELECT lastval()", false}} {
		p := newParts(0)
		p.backend.server.Sequences.Mixed = c.mixed
		if err := p.isolation.isolate(p.facts(c.query), true); err != nil || p.hasSent(discardSequences) != c.wantDiscard {
			t.Errorf("%+v: got %v, and sent %q", c, err, p.request.buf)
		}
	}
}

func TestPositionTrackerAsksAfterCommits(t *testing.T) {
	const write = "UPDATE t SET n = 1"
	for _, c := range []struct {
		name      string
		node      cluster.NodeID
		status    wire.TxStatus
		query     string
		pipelined []byte
		want      bool
	}{
		{"a write", 0, wire.TxIdle, write, nil, true},
		{"the end of a block", 0, wire.TxActive, "COMMIT", nil, true},
		{"a chained block", 0, wire.TxActive, "COMMIT AND CHAIN", nil, false},
		{"a write in a block", 0, wire.TxActive, write, nil, false},
		{"a read", 0, wire.TxIdle, "SELECT n FROM t", nil, false},
		{"DDL", 0, wire.TxIdle, "DROP TABLE t", nil, false},
		{"a standby", 1, wire.TxIdle, write, nil, false},
		{"a pipeline", 0, wire.TxIdle, write, mQuery(write), false},
	} {
		p := newParts(c.node)
		p.positions.writes.NoteRead()
		p.backend.Tx.Advance(c.status, c.status == wire.TxActive)
		p.fake.pending = c.pipelined
		p.pipeline.Open().AddStatement(p.facts(c.query), nil)
		p.request.forward(mQuery(c.query), pipeline.Reply{Request: pipeline.Query})
		p.pipeline.FinishBatch()
		p.positions.askAfterCommit()
		if asked, holds := p.hasSent(sql.CommitPosition), p.positions.holdsNextMessage(); asked != c.want || holds != c.want {
			t.Errorf("%s: asked %v, holds the next message %v, want %v", c.name, asked, holds, c.want)
		}
	}
}

func TestPositionTrackerSettlesCommits(t *testing.T) {
	for _, c := range []struct {
		name         string
		epoch        cluster.Epoch
		answer, want cluster.LSN
	}{{"an answer", partsEpoch, 2000, 2000}, {"no answer", partsEpoch, 0, 0}, {"a former primary", partsEpoch - 1, 2000, 0}} {
		p := newParts(0)
		p.backend.leasedNode.epoch = c.epoch
		began, ticket := time.Now(), p.positions.writes.Open()
		p.positions.settleCommit(ticket, positionRow{lsn: c.answer, flushed: c.answer})
		position, pollAfter := p.positions.writes.Before(ticket)
		if needsPoll := !pollAfter.Before(began); position.LSN != c.want || needsPoll != (c.want == 0) || p.fake.woken != 1 {
			t.Errorf("%s: position %v, needs a poll %v, %d wake-ups", c.name, position, needsPoll, p.fake.woken)
		}
	}
}

func TestPositionTrackerJudgesProofs(t *testing.T) {
	const mustReplay = 2000
	for _, c := range []struct {
		name           string
		answer         positionRow
		replaced, want bool
	}{
		{"fresh", positionRow{lsn: mustReplay, receiver: partsReceiver}, false, true},
		{"behind", positionRow{lsn: mustReplay - 1, receiver: partsReceiver}, false, false},
		{"another stream", positionRow{lsn: mustReplay, receiver: partsReceiver + 1}, false, false},
		{"a replaced server", positionRow{lsn: mustReplay, receiver: partsReceiver}, true, false},
		{"no answer", positionRow{}, false, false},
	} {
		p := newParts(1)
		p.fake.standbyReplaced = c.replaced
		p.positions.sendProof(routing.Route{MustReplay: mustReplay}, time.Now())
		if p.positions.countStatement(p.facts("SELECT 1")); !p.hasSent(sql.AwaitReplay) || p.fake.counted != 0 {
			t.Errorf("%s: sent %q, and counted %d statements before the proof", c.name, p.sent(), p.fake.counted)
		}
		if got := p.positions.recordProof(mustReplay, c.answer); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func (*fakeSurroundings) details(*sqlparse.Facts, func() []byte) *sqlparse.Details { return nil }
