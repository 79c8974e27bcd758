package cache

import (
	"math/rand/v2"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/cache/depends"
	"github.com/pgherd/pgherd/server/internal/message"
)

// Request is a batch of a client that runs one statement.
type Request struct {
	Scope Scope
	// Key has everything in the batch that can change the server's messages: their kinds, the SQL, and the
	// types, formats and values of the parameters and results.
	Key        []byte
	SQL        []byte
	Normalized string   // Normalized is the SQL without its constants, for the log.
	Types      []uint32 // Types has the parameter types that the client or the server has chosen.
	Bind       []byte   // Bind is the part of the Bind message after the names, or nil.
	// InBlock is set if the statement runs in a transaction block, whose node must suit later statements too.
	InBlock bool
	// AfterBegin is set if the batch starts with BEGIN, whose reply is not part of the answer.
	AfterBegin bool
}

// Outcome is the result of a Lookup.
type Outcome int

const (
	Miss Outcome = iota // The batch must go to a node.
	Hit
	// Unconfirmed means that the answer is there and no change is known, but that this cannot be proven
	// until the nodes have been polled and the WAL has been decoded a little further.
	Unconfirmed
)

// Read is the state of one session's current read. Only that session's event loop may use it.
type Read struct {
	Request
	cache    *Cache
	stream   *stream
	template []byte
	analysis *depends.Result // analysis is nil unless the statement is known to depend only on its tables.
	usage    *usage
	found    *answer     // found is the answer that the last Lookup considered.
	changed  cluster.LSN // changed is the last change of its tables.
	lacks    proof
	needed   cluster.LSN // needed is how far the WAL must have been decoded for a hit.
	fill

	// analysisScope is the result of scope.forAnalysis, which allocates.
	scope         Scope
	analysisScope depends.Scope
}

// maxKeptBytes limits the buffers that a Read keeps for the next request.
const maxKeptBytes = 16 << 10

// NewRead returns a Read, which can serve one request after another.
func (c *Cache) NewRead() *Read { return &Read{cache: c} }

// Reset forgets the current request, and abandons its fill. r may be nil.
func (r *Read) Reset() {
	if r == nil {
		return
	}
	r.Abandon()
	r.SQL, r.Bind, r.stream, r.analysis, r.usage, r.found = nil, nil, nil, nil, nil, nil
	if cap(r.Key)+cap(r.template) > maxKeptBytes {
		r.Key, r.template = nil, nil
	}
}

// Lookup says how to answer r.Request, for a session with the given horizon. It causes no query for a
// proof; see RequestProof.
func (r *Read) Lookup(h routing.Horizon, now time.Time) Outcome {
	c := r.cache
	r.analysis, r.found = nil, nil
	r.stream = c.current()
	if r.stream == nil || r.stream.Epoch() != h.Epoch {
		return Miss
	}
	r.lacks = nothing
	if a := c.entries.find(&r.Scope, r.Key); a != nil {
		outcome := r.check(a, h)
		if outcome != Miss {
			r.analysis, r.usage, r.found = a.analysis, a.usage, a
			return outcome
		}
		if !a.usage.paused(now) {
			a.usage.spend(staleCost, now)
		}
	}
	if known := r.analyze(now); !known && c.config.AdmitAll {
		return Unconfirmed
	}
	return Miss
}

// proof is a part of the proof that an answer is fresh.
type proof uint8

const (
	nothing proof = iota
	positions
	decoding
	visibility
)

// RequestProof asks for what the last Lookup lacked when it returned Unconfirmed. Deps.Wake or a new sample in
// the topology signals most progress, after which Lookup may be called again. A poll must begin after at.
func (r *Read) RequestProof(at time.Time) {
	switch r.lacks {
	case positions:
		r.cache.deps.Topology.RequestPollNow(at)
	case decoding:
		r.wakeAt(r.needed)
	case visibility:
		r.stream.Want()
	}
}

// check gathers the facts about an answer, and judges whether it is fresh.
func (r *Read) check(a *answer, h routing.Horizon) (outcome Outcome) {
	s := r.stream
	decoded := s.Decoded() // It must be read before the changes, which then include all commits up to it.
	r.changed = s.LastChange(a.analysis.Database, a.analysis.Files)
	until := a.untilLSN(r.cache.deps.Topology, s.Epoch())
	r.needed = max(until, h.LSN)
	outcome, r.lacks = freshness{visible: a.visible, until: until, lastChange: r.changed, described: s.describes(a.analysis),
		decoded: decoded, primaryVisible: s.Visible(), streamAlive: s.Alive(),
		horizon: h.LSN, horizonPending: h.Pending, eventual: h.Eventual}.judge()
	return outcome
}

// untilLSN returns a position beyond which the query saw nothing: that of the primary after the answer. It
// returns 0 if no poll has begun since.
func (a *answer) untilLSN(topology *cluster.Topology, epoch cluster.Epoch) cluster.LSN {
	if a.until.Load() == 0 {
		if poll := topology.LastPrimarySample(); poll.Epoch == epoch && poll.Began.After(a.answered) {
			a.until.CompareAndSwap(0, uint64(poll.LSN))
		}
	}
	return cluster.LSN(a.until.Load())
}

// wakeAt arranges for Deps.Wake when the WAL has been decoded up to lsn.
func (r *Read) wakeAt(lsn cluster.LSN) {
	if wake := r.cache.deps.Wake; !r.stream.Notify(lsn, wake) {
		wake()
	}
}

// analyze sets r.analysis if the statement is known to depend only on its tables, and reports whether the
// outcome is final. It starts an analysis of a statement that recurs.
func (r *Read) analyze(now time.Time) (known bool) {
	c, s := r.cache, r.stream
	request := depends.Request{SQL: r.SQL, Types: r.Types}
	r.template = depends.AppendTemplate(r.template[:0], request)
	r.usage = c.usage.of(&r.Scope, r.template)
	if !c.config.AdmitAll && (!r.usage.recurs() || (r.usage.paused(now) && !c.config.ByTable)) {
		return true
	}
	if r.scope != r.Scope {
		r.scope, r.analysisScope = r.Scope, r.Scope.forAnalysis()
	}
	result := c.analyses.Lookup(r.analysisScope, r.template, request)
	if result == nil {
		return false
	}
	decoded := s.Decoded()
	if !s.describes(result) {
		c.analyses.Forget(result)
		return false
	}
	if decoded < result.Until {
		return false
	}
	if result.Refusal == "" && r.avoidsClock(result) && result.MissingSetting(r.Scope.Settings) == "" {
		r.analysis = result
	}
	return true
}

func (s *Scope) forAnalysis() depends.Scope {
	return depends.Scope{Database: s.Database, User: s.ServerUser, Settings: depends.ParserSettings(s.Settings), Defaults: s.Base.RoleDefaults()}
}

// avoidsClock reports whether the request has no constant or parameter such as 'now'.
func (r *Request) avoidsClock(analysis *depends.Result) bool {
	for _, value := range message.BindValues(r.Bind) {
		if !analysis.AllowsValue(value) {
			return false
		}
	}
	return analysis.AllowsText(r.SQL)
}

// Take returns the server's messages after a Hit, without ReadyForQuery, and the last commit that they
// show. ok is false if this hit is one of those that must run on a node for cache.verify.
func (r *Read) Take() (messages []byte, shows cluster.LSN, ok bool) {
	c, a := r.cache, r.found
	if c.config.Verify > 0 && rand.Float64() < c.config.Verify {
		r.expected = a
		return nil, 0, false
	}
	if !a.used.Load() {
		a.used.Store(true)
	}
	a.usage.earn(a.leastCost())
	c.hits.Add(1)
	c.saved.Add(a.cost.Load())
	return a.messages, r.changed, true
}

// Tables returns what routing by table may assume about the request now.
func (r *Read) Tables() routing.Tables {
	if r == nil || r.analysis == nil || !r.routesByTable() {
		return routing.Tables{}
	}
	s := r.stream
	t := routing.Tables{Epoch: s.Epoch(), Decoded: s.Decoded()}
	t.LastChange = s.LastChange(r.analysis.Database, r.analysis.Files)
	if !s.describes(r.analysis) || !s.Alive() {
		return routing.Tables{}
	}
	return t
}

// AwaitDecoded arranges for Deps.Wake when Tables has reached a session's token, if it has not yet.
func (r *Read) AwaitDecoded(known routing.Tables, token cluster.LSN) {
	if known.Decoded != 0 && known.Decoded < token {
		r.wakeAt(token)
	}
}

// ReliesOnAnalysis reports whether the batch's answer may be stored, or its node may be chosen by its
// tables. The server must then resolve the statement's names as the analysis did; see ParseFloor.
func (r *Read) ReliesOnAnalysis() bool {
	return r != nil && r.analysis != nil && (r.filling || r.routesByTable())
}

func (r *Read) routesByTable() bool { return r.cache.config.ByTable && !r.InBlock }
