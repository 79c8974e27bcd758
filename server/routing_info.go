package server

import (
	"math/rand/v2"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/writes"
	"github.com/pgherd/pgherd/sqlparse"
)

// routingInfo is what the statements of a batch contribute to routing, in addition to their
// routing.Need.
type routingInfo struct {
	writes bool
	reason routing.Reason     // reason is why the first writing statement needs the primary.
	hint   routing.Preference // hint is the first routing hint in the batch.
	trial  routing.Preference // See routing.Input.Trial.
	block  routing.Block

	incomplete bool // incomplete is set if the request continues beyond what has been scanned.
	// sawEarlierWrites is set once the session's token, known or pending, covers the writes that all sessions
	// made before the batch. The batch need not see later ones, and would never catch up with them.
	sawEarlierWrites   bool
	noted              bool // noted is set once session.noteRead has been called for the batch.
	readsSequenceValue bool // readsSequenceValue is set if a statement calls currval or lastval.
	// leavesBlockOpen is set if a query begins a transaction block and does not end it.
	leavesBlockOpen bool
	heavy           bool             // heavy is set if a statement is expected to be long or large.
	provenBy        *routing.Catalog // provenBy is the snapshot that has proven a statement to be a read, or nil.

	first   *sqlparse.Facts // first is the batch's first statement.
	several bool            // several is set if the batch has another statement, or runs one repeatedly.
	uses    uint8           // uses counts the messages that name the first statement, up to three.

	lacksCatalog bool // lacksCatalog is set if a possible read was judged with neither a catalog nor a primary.
}

// soleStatement returns the batch's only statement, or nil.
func (r *routingInfo) soleStatement() *sqlparse.Facts {
	if r.several {
		return nil
	}
	return r.first
}

// affectedByDDL reports whether DDL may have affected the batch since it was proven to only read. c is the current
// snapshot.
func (r *routingInfo) affectedByDDL(c *routing.Catalog) bool {
	if r.provenBy == nil || r.provenBy == c {
		return false
	}
	return c.Pending() && (r.several || c.For(r.first).Pending())
}

func (r *routingInfo) add(f *sqlparse.Facts, judge statementJudge, nodes int) {
	if f == nil {
		return
	}
	if needOf(f) == routing.Write {
		r.needPrimary(routing.PrimaryReason(f))
	}
	if r.first == nil {
		r.first = f
	}
	r.uses = min(r.uses+1, 3)
	r.several = r.several || r.uses > 2 || f.Normalized() != r.first.Normalized() // Parse and Bind are two uses.
	r.readsSequenceValue = r.readsSequenceValue || f.Traits.Has(sqlparse.Sequences)
	if f.Traits.Has(sqlparse.Begins) {
		r.block, r.leavesBlockOpen = routing.BlockReads, !f.Traits.Has(sqlparse.Ends)
	}
	if r.provenBy == nil && !r.writes && nodes > 1 && dependsOnCatalog(f) {
		if c := judge.catalog(); !c.For(f).Pending() {
			r.provenBy = c
		}
	}
	r.heavy = r.heavy || (!r.writes && judge.isHeavy(f))
	if r.hint.Target == config.TargetAny {
		r.hint = preferenceFromHint(f.Hint, nodes)
	}
}

// needPrimary records a reason why the batch needs the primary, unless it has one already.
func (r *routingInfo) needPrimary(why routing.Reason) {
	if !r.writes {
		r.writes, r.reason = true, why
	}
}

// preferenceFromHint converts a routing hint to a preference. It ignores a hint that names an unknown
// node.
func preferenceFromHint(h sqlparse.Hint, nodes int) routing.Preference {
	switch {
	case h.Kind == sqlparse.HintPrimary:
		return routing.Preference{Target: config.TargetPrimary, Ratio: 1}
	case h.Kind == sqlparse.HintStandby:
		return routing.Preference{Target: config.TargetStandby, Ratio: 1}
	case h.Kind == sqlparse.HintNode && h.Node < nodes:
		return routing.Preference{Target: config.TargetNode, Node: cluster.NodeID(h.Node), Ratio: 1}
	}
	return routing.Preference{}
}

// primaryReason returns why the batch must run on the primary.
func (l *lookahead) primaryReason() routing.Reason {
	switch info := &l.routingInfo; {
	case info.writes:
		return info.reason
	case l.session.PrimaryOnly():
		return routing.SessionBound
	case info.incomplete:
		return routing.Incomplete
	case l.batch.begin != nil || l.session.Tx.Movable():
		return routing.BlockNeedsPrimary
	}
	return routing.Writes
}

// reportsLoss reports whether the scanned batch is one with which a client is told that a failover may have lost its data.
// Each query is, even if it needs the primary, as it does while the catalog is unknown. A write is only if others manage
// the cluster. Otherwise polls are rare, and every session that has written in the last second would get the error.
func (l *lookahead) reportsLoss() bool {
	switch f := l.batch.firstStatement; {
	case l.beginsOnPrimary(): // The block's queries will not be routed again.
		return true
	case f == nil, l.batch.readsNoData(), l.batch.onlyChangesSession, readsNoData(f) && f.Kind != sqlparse.Begin && f.Kind != sqlparse.Savepoint:
		return false
	default:
		return f.Kind == sqlparse.Select || f.Kind == sqlparse.CopyTo || l.topology.Current().ByOthers
	}
}

// routingInput returns the input of routing.Decide for the scanned batch.
func (ex *exchange) routingInput(need routing.Need) routing.Input {
	return ex.routingInputAfter(need, ex.session.cluster.writes.Newest())
}

// routingInputAfter is like routingInput, for a batch that arrived when the given ticket was the newest.
func (ex *exchange) routingInputAfter(need routing.Need, arrived writes.Ticket) routing.Input {
	s, l := ex.session, &ex.ahead
	w := s.worker
	c := w.config()
	in := routing.Input{Need: need, Hint: l.routingInfo.hint, Block: l.routingInfo.block, Policy: c.Policy,
		Topology: s.cluster.topology, CatchupWait: c.Routing.CatchupWait}
	if s.Tx.Movable() {
		in.Block = routing.BlockReads
	}
	if need == routing.Write || l.beginsOnPrimary() {
		in.Need, in.WriteReason, in.ReportsLoss = routing.Write, l.primaryReason(), l.reportsLoss()
		return in
	}
	in.Standings, in.BetweenTransactions = w.balance.latest.Load().standings, s.server == nil
	in.Unrepeatable = l.isUnrepeatable()
	if l.primaryMayStandIn() {
		in.CatchupWait = min(in.CatchupWait, maxCatalogWait)
	}
	if s.cluster.concurrent.Any() && l.outlastsPlan() {
		in.Exposed = s.exposedNodes()
	}
	in.Roll, in.Rank = routing.Place(s.id)
	if c.Policy.StatementLevel {
		in.Roll = rand.Uint32()
	}
	if !l.routingInfo.sawEarlierWrites && s.routing.Consistency != config.ConsistencyEventual && s.routing.MustSeeAllWrites() {
		in.Written, in.LastWrite = ex.earlierWrites(arrived)
	}
	if s.cluster.nodeCount() > 1 || s.routing.Freshness.Node() != cluster.NoNode {
		in.Now, in.Load = time.Now(), &w.balance.load.onNodes
		if f := l.batch.firstStatement; f != nil {
			in.Cost = in.Standings.Costs[f.ID()]
		}
	}
	return in
}

// needOf returns where a statement may run. A read may run on any node, and so may a transaction that
// is declared READ ONLY. A statement that pins the session needs the primary, so that the pinned
// connection can accept writes.
func needOf(f *sqlparse.Facts) routing.Need {
	if !f.ReadOnly() || f.Pin != sqlparse.PinNone ||
		(f.Traits.Has(sqlparse.Begins) && !f.Traits.Has(sqlparse.ReadOnlyTx)) {
		return routing.Write
	}
	return routing.Read
}

// isUnrepeatable returns routing.Input.Unrepeatable for the scanned batch.
func (l *lookahead) isUnrepeatable() bool {
	return l.batch.tiesBlock || l.routingInfo.heavy || (l.routingInfo.leavesBlockOpen && l.batch.begin == nil)
}
