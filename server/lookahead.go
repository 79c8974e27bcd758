package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// lookahead scans the next batch, which starts after the consumed input, and answers questions about it. It consumes
// no input and sends nothing.
type lookahead struct {
	session  *backendState
	routing  *routing.Session
	judge    statementJudge
	policy   transactionPolicy
	topology *cluster.Topology
	parser   interface{ Parsed() uint64 }
	task     *reactor.Task
	input    pendingInput
	progress *waitState

	// facts holds the facts of the batch's Query and Parse messages, in order, for the encoder.
	facts         []*sqlparse.Facts
	unnamed       *sqlparse.Facts // unnamed holds the facts of the unnamed statement as of the scanned messages.
	routingInfo   routingInfo
	batch         batch
	lastReach     cachedReach
	parsedAtYield uint64 // parsedAtYield is the parser's count of parsed queries when the exchange last yielded.
}

// pendingInput is the unconsumed part of a stream.Input.
type pendingInput interface {
	Pending() []byte
	Reserve(n int)
}

// transactionPolicy is what the configuration and the nodes' parameters say about a session's transactions.
type transactionPolicy interface {
	followReload()
	inStatementMode() bool
	defersBegin() bool
}

func (l *lookahead) nodeCount() int { return len(l.topology.Current().Nodes) }

// scanBatch looks ahead over the client's next batch and returns the kind of node that it needs. ok is
// false while the batch is incomplete. A batch ends with Query, Sync, Flush or FunctionCall, or when
// the client stops sending for a while. The facts of its statements are kept for encode.
// described is set if the batch continues one that a standby has described.
func (l *lookahead) scanBatch(described bool) (need routing.Need, ok bool, err error) {
	l.policy.followReload()
	l.clearFacts()
	l.unnamed = l.session.Statements.Unnamed.Facts()
	l.routingInfo, l.batch = routingInfo{}, batch{}
	for b := l.input.Pending(); ; {
		typ, size := wire.Peek(b)
		seen := len(l.input.Pending()) - len(b)
		switch {
		case size < 0:
			return l.batch.need(), false, wire.BadLength(b)
		case size > stream.MaxBufferedFrame && size > len(b), seen > stream.MaxBufferedFrame:
			l.batch.progress, l.batch.tiesBlock, l.routingInfo.incomplete = progressComplex, true, true
			return routing.Write, true, nil // The batch is too large to buffer.
		case len(b) == 0 && seen > 0 && l.progress.clientSilent:
			l.batch.progress, l.routingInfo.incomplete = progressComplex, true
			return routing.Write, true, nil // As after Flush, the batch may continue with a write.
		case size == 0 || size > len(b):
			l.progress.awaitingClient = len(b) == 0 && seen > 0
			l.input.Reserve(seen + max(size, wire.HeaderLen))
			return l.batch.need(), false, nil
		}
		end := l.scanFrame(typ, b[wire.HeaderLen:size])
		if _, movable := l.blockModes(); movable && sqlparse.NamesTransactionTime(b[wire.HeaderLen:size]) {
			l.batch.add(l.demandOfTie())
		}
		l.batch.portal.note(typ, b[wire.HeaderLen:size])
		if l.batch.setsLocally {
			l.noteRoleSetting(typ, b[wire.HeaderLen:size])
		}
		if typ == wire.Flush {
			l.addFlush(described)
		}
		if end {
			if b := &l.batch; b.setsLocally && b.binds != b.executes { // It is unclear which settings take effect.
				b.add(onPrimaryNode)
			}
			l.batch.tiesBlock = l.batch.tiesBlock || l.tiesPortalToStandby()
			l.batch.size = seen + size
			l.finishSessionChange()
			return l.batch.need(), true, nil
		}
		b = b[size:]
	}
}

// scanFrame adds one frame to the batch, and reports whether the frame ends the batch.
func (l *lookahead) scanFrame(typ byte, body []byte) (end bool) {
	switch typ {
	case wire.Query:
		sql, _, _ := wire.CString(body)
		f := l.classify(sql)
		l.addForesight(f, func() []byte { return sql })
		l.batch.isQuery = true
		l.batch.countQuery(f)
		l.batch.noteUnnamedUse(unnamedReplaced)
		l.batch.trackProgress(typ, body, f)
		l.addStatement(f)
		if f.OnlySetsLocally && !isRepeatable(f, sql) {
			l.batch.add(l.demandOfTie())
		}
		return true
	case wire.Parse:
		name, rest, _ := wire.CString(body)
		sql, _, _ := wire.CString(rest)
		f := l.classify(sql)
		l.addForesight(f, func() []byte { return sql })
		if len(name) == 0 {
			l.unnamed = f
			l.batch.noteUnnamedUse(unnamedReplaced)
		}
		l.batch.trackProgress(typ, body, f)
		l.addStatement(f)
		return false
	case wire.Bind:
		portal, rest, _ := wire.CString(body)
		name, values, _ := wire.CString(rest)
		f := l.factsOf(name)
		if len(name) > 0 || l.batch.unnamed == unnamedUnused {
			l.addForesight(f, func() []byte { return l.session.sqlOf(name) })
		}
		l.batch.binds++
		l.batch.countQuery(f)
		if len(name) == 0 {
			l.batch.noteUnnamedUse(unnamedInherited)
		}
		l.batch.trackProgress(typ, body, f)
		l.addStatement(f)
		if len(portal) > 0 {
			l.batch.add(l.demandOfTie())
		}
		if l.mayResetByNull(f, values) {
			l.addPrimaryReason(routing.Writes)
		}
		return false
	case wire.FunctionCall:
		l.batch.needsMoreThanSession = true
		l.batch.progress = progressComplex
		l.addPrimaryReason(routing.Writes)
		return true
	case wire.Flush: // addFlush decides.
		l.batch.progress = progressComplex
		return true
	case wire.Execute:
		l.batch.executes++
	case wire.Describe:
		l.batch.describes = true
	}
	if (typ == wire.Describe || typ == wire.Close) && string(body) == "S\x00" {
		l.batch.noteUnnamedUse(unnamedInherited)
		if typ == wire.Close {
			l.batch.noteUnnamedUse(unnamedReplaced)
		}
	}
	l.batch.trackProgress(typ, body, nil)
	return typ == wire.Sync || typ == wire.Terminate
}

// mayResetByNull reports whether a Bind may pass NULL to set_config. That resets the parameter, and pgherd would take
// a standby's default for the session's value.
// f is nil for a statement that the batch itself prepares.
func (l *lookahead) mayResetByNull(f *sqlparse.Facts, values []byte) bool {
	if !l.batch.configures || (f != nil && !f.Traits.Has(sqlparse.Configures)) {
		return false
	}
	for _, value := range message.BindValues(values) {
		if value == nil {
			return true
		}
	}
	return false
}

// tiesPortalToStandby reports whether the batch may leave the unnamed portal open in a block that will never need the primary.
func (l *lookahead) tiesPortalToStandby() bool {
	modes, movable := l.blockModes()
	return l.batch.portal.open && movable && (l.mayTieToStandby(modes) || l.topology.Current().OnlyStandbys)
}

// classify parses a query and keeps its facts for encode. It returns the facts as corrected by the
// current catalog, which only scanBatch uses.
func (l *lookahead) classify(sql []byte) *sqlparse.Facts {
	l.yieldIfParsing()
	f := l.judge.parse(sql)
	l.facts = append(l.facts, f)
	return l.noteRouting(f)
}

// parsesPerYield is the number of uncached queries that are parsed before the exchange yields to other
// sessions on its loop. Each parse may take milliseconds.
const parsesPerYield = 4

// yieldIfParsing yields to other sessions after parsesPerYield queries have been parsed. The parser has
// a single counter, so parses on other loops count too.
func (l *lookahead) yieldIfParsing() {
	parsed := l.parser.Parsed()
	if parsed-l.parsedAtYield >= parsesPerYield {
		l.task.Yield()
		l.parsedAtYield, l.progress.yielded = parsed, true
	}
}

// noteRouting corrects the facts of a statement by the catalog, adds them to the batch's routing
// information, and returns them.
func (l *lookahead) noteRouting(f *sqlparse.Facts) *sqlparse.Facts {
	l.awaitCatalogWithoutPrimary(f)
	f = l.judge.resolveFacts(f)
	l.routingInfo.add(f, l.judge, l.nodeCount())
	return f
}

// peekFacts returns the facts of the next Query or Parse. It takes them from scanBatch, or parses sql
// if the frame was not scanned.
func (l *lookahead) peekFacts(sql []byte) *sqlparse.Facts {
	if len(l.facts) == 0 {
		l.yieldIfParsing()
		l.facts = append(l.facts, l.judge.parse(sql))
	}
	return l.facts[0]
}

// nextFacts is peekFacts for the encoding of the frame, after which the facts of the next one follow.
func (l *lookahead) nextFacts(sql []byte) *sqlparse.Facts {
	f := l.peekFacts(sql)
	l.facts = l.facts[:copy(l.facts, l.facts[1:])] // Copying keeps the array for reuse.
	return f
}

// clearFacts drops the facts that were kept for encode.
func (l *lookahead) clearFacts() {
	clear(l.facts)
	l.facts = l.facts[:0]
}

// factsOf returns the facts of a prepared statement at this point in the batch. It returns nil if there
// is no such statement, or if the batch itself prepares the name.
func (l *lookahead) factsOf(name []byte) *sqlparse.Facts {
	if len(name) == 0 {
		return l.noteRouting(l.unnamed)
	}
	return l.noteRouting(l.session.Statements.FactsOf(name))
}

type cachedReach struct {
	facts   *sqlparse.Facts
	catalog *routing.Catalog
	reach   routing.Reach
}

// reach returns the Reach of a statement. Parse and Bind need it several times in one exchange, so the
// last result is cached for as long as the catalog snapshot stays the same.
func (l *lookahead) reach(f *sqlparse.Facts) routing.Reach {
	last, c := &l.lastReach, l.judge.catalog()
	if last.facts != f || last.catalog != c {
		*last = cachedReach{f, c, l.judge.reach(f)}
	}
	return last.reach
}

// reachOf returns the Reach of a statement and of the prepared statements that it executes.
func (l *lookahead) reachOf(f *sqlparse.Facts) routing.Reach {
	s := l.session
	reach := l.reach(f)
	for _, name := range f.Executes {
		if inner := s.Statements.Get(name).Facts(); inner != nil {
			reach |= l.judge.reach(inner)
		}
	}
	return reach
}

// scannedFacts returns a function for previewBatch that takes the facts from scanBatch. It returns nil for the
// frames that scanBatch has not seen.
func (l *lookahead) scannedFacts() func([]byte) *sqlparse.Facts {
	left := l.facts
	return func([]byte) (f *sqlparse.Facts) {
		if len(left) > 0 {
			f, left = left[0], left[1:]
		}
		return f
	}
}

// opensForbiddenBlock reports whether the batch opens a transaction block in statement pool mode, which
// does not allow that.
func (l *lookahead) opensForbiddenBlock() bool {
	if !l.policy.inStatementMode() {
		return false
	}
	for _, f := range l.facts {
		if f.Traits.Has(sqlparse.Begins) && !f.Traits.Has(sqlparse.Ends) {
			return true
		}
	}
	return false
}
