package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// scanBatch looks ahead over the client's next batch and returns the kind of node that it needs. ok is
// false while the batch is incomplete. A batch ends with Query, Sync, Flush or FunctionCall, or when
// the client stops sending for a while. The facts of its statements are kept for encode.
func (u *exchange) scanBatch() (need routing.Need, ok bool, err error) {
	u.session.followReload()
	u.ahead.clearFacts()
	u.ahead.unnamed = u.session.Statements.Unnamed.Facts()
	u.ahead.routingInfo, u.ahead.batch, need = routingInfo{}, batch{}, routing.Read
	for b := u.input.Pending(); ; {
		typ, size := wire.Peek(b)
		seen := len(u.input.Pending()) - len(b)
		switch {
		case size < 0:
			return need, false, wire.BadLength(b)
		case size > stream.MaxBufferedFrame && size > len(b), seen > stream.MaxBufferedFrame:
			u.ahead.batch.progress, u.ahead.batch.tiesBlock, u.ahead.routingInfo.incomplete = progressComplex, true, true
			return routing.Write, true, nil // The batch is too large to buffer.
		case len(b) == 0 && seen > 0 && u.progress.clientSilent:
			u.ahead.batch.progress, u.ahead.routingInfo.incomplete = progressComplex, true
			return routing.Write, true, nil // As after Flush, the batch may continue with a write.
		case size == 0 || size > len(b):
			u.progress.awaitingClient = len(b) == 0 && seen > 0
			u.input.Reserve(seen + max(size, wire.HeaderLen))
			return need, false, nil
		}
		frameNeed, end := u.scanFrame(typ, b[wire.HeaderLen:size])
		if u.session.Tx.Movable() || u.ahead.batch.begin != nil {
			frameNeed = min(frameNeed, u.needIfTying(sqlparse.NamesTransactionTime(b[wire.HeaderLen:size])))
		}
		if u.ahead.batch.setsLocally {
			u.noteRoleSetting(typ, b[wire.HeaderLen:size])
		}
		if typ == wire.Flush {
			frameNeed = u.needAtFlush(need)
		}
		if frameNeed == routing.Write {
			need = routing.Write
		}
		if end {
			if b := &u.ahead.batch; b.setsLocally && b.binds != b.executes { // It is unclear which settings take effect.
				need = routing.Write
			}
			u.ahead.batch.size = seen + size
			return need, true, nil
		}
		b = b[size:]
	}
}

// scanFrame returns the kind of node that one frame needs, and whether the frame ends the batch.
func (u *exchange) scanFrame(typ byte, body []byte) (need routing.Need, end bool) {
	switch typ {
	case wire.Query:
		sql, _, _ := wire.CString(body)
		f := u.classify(sql)
		u.ahead.batch.isQuery = true
		u.ahead.batch.noteUnnamedUse(unnamedReplaced)
		u.ahead.batch.trackProgress(typ, body, f)
		return min(u.statementNeed(f), u.needIfTying(f.OnlySetsLocally && !isRepeatable(f, sql))), true
	case wire.Parse:
		name, rest, _ := wire.CString(body)
		sql, _, _ := wire.CString(rest)
		f := u.classify(sql)
		if len(name) == 0 {
			u.ahead.unnamed = f
			u.ahead.batch.noteUnnamedUse(unnamedReplaced)
		}
		u.ahead.batch.trackProgress(typ, body, f)
		return u.statementNeed(f), false
	case wire.Bind:
		portal, rest, _ := wire.CString(body)
		name, _, _ := wire.CString(rest)
		f := u.factsOf(name)
		u.ahead.batch.binds++
		if len(name) == 0 {
			u.ahead.batch.noteUnnamedUse(unnamedInherited)
		}
		u.ahead.batch.trackProgress(typ, body, f)
		return min(u.statementNeed(f), u.needIfTying(len(portal) > 0)), false
	case wire.FunctionCall:
		u.ahead.batch.progress = progressComplex
		u.ahead.routingInfo.needPrimary(routing.Writes)
		return routing.Write, true
	case wire.Flush: // needAtFlush decides.
		u.ahead.batch.progress = progressComplex
		return routing.Read, true
	case wire.Execute:
		u.ahead.batch.executes++
	case wire.Describe:
		u.ahead.batch.describes = true
	}
	if (typ == wire.Describe || typ == wire.Close) && string(body) == "S\x00" {
		u.ahead.batch.noteUnnamedUse(unnamedInherited)
		if typ == wire.Close {
			u.ahead.batch.noteUnnamedUse(unnamedReplaced)
		}
	}
	u.ahead.batch.trackProgress(typ, body, nil)
	return u.needIfTying(typ == wire.Execute && message.HasRowLimit(body)), typ == wire.Sync || typ == wire.Terminate
}

// classify parses a query and keeps its facts for encode. It returns the facts as corrected by the
// current catalog, which only scanBatch uses.
func (u *exchange) classify(sql []byte) *sqlparse.Facts {
	u.yieldIfParsing()
	f := u.session.parse(sql)
	u.ahead.facts = append(u.ahead.facts, f)
	return u.noteRouting(f)
}

// parsesPerYield is the number of uncached queries that are parsed before the exchange yields to other
// sessions on its loop. Each parse may take milliseconds.
const parsesPerYield = 4

// yieldIfParsing yields to other sessions after parsesPerYield queries have been parsed. The parser has
// a single counter, so parses on other loops count too.
func (u *exchange) yieldIfParsing() {
	parsed := u.session.worker.parser.Parsed()
	if parsed-u.ahead.parsedAtYield >= parsesPerYield {
		u.task.Yield()
		u.ahead.parsedAtYield, u.progress.yielded = parsed, true
	}
}

// noteRouting corrects the facts of a statement by the catalog, adds them to the batch's routing
// information, and returns them.
func (u *exchange) noteRouting(f *sqlparse.Facts) *sqlparse.Facts {
	u.awaitCatalogWithoutPrimary()
	f = u.session.resolveFacts(f)
	u.ahead.routingInfo.add(f, u.session)
	return f
}

// nextFacts returns the facts of the next Query or Parse. It takes them from scanBatch, or parses sql
// if the frame was not scanned.
func (u *exchange) nextFacts(sql []byte) *sqlparse.Facts {
	if len(u.ahead.facts) == 0 {
		u.yieldIfParsing()
		return u.session.parse(sql)
	}
	f := u.ahead.facts[0]
	u.ahead.facts = u.ahead.facts[:copy(u.ahead.facts, u.ahead.facts[1:])] // Copying keeps the array for reuse.
	return f
}

// clearFacts drops the facts that were kept for encode.
func (l *lookahead) clearFacts() {
	clear(l.facts)
	l.facts = l.facts[:0]
}

// factsOf returns the facts of a prepared statement at this point in the batch. It returns nil if there
// is no such statement, or if the batch itself prepares the name.
func (u *exchange) factsOf(name []byte) *sqlparse.Facts {
	if len(name) == 0 {
		return u.noteRouting(u.ahead.unnamed)
	}
	return u.noteRouting(u.session.Statements.FactsOf(name))
}

// lookahead is the result of scanning the next batch, which starts after the consumed input.
type lookahead struct {
	// facts holds the facts of the batch's Query and Parse messages, in order, for the encoder.
	facts         []*sqlparse.Facts
	unnamed       *sqlparse.Facts // unnamed holds the facts of the unnamed statement as of the scanned messages.
	routingInfo   routingInfo
	batch         batch
	reach         cachedReach
	parsedAtYield uint64 // parsedAtYield is the parser's count of parsed queries when the exchange last yielded.
}
