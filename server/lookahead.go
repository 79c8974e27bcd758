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
func (ex *exchange) scanBatch() (need routing.Need, ok bool, err error) {
	ex.session.followReload()
	ex.ahead.clearFacts()
	ex.ahead.unnamed = ex.session.Statements.Unnamed.Facts()
	ex.ahead.routingInfo, ex.ahead.batch, need = routingInfo{}, batch{}, routing.Read
	for b := ex.input.Pending(); ; {
		typ, size := wire.Peek(b)
		seen := len(ex.input.Pending()) - len(b)
		switch {
		case size < 0:
			return need, false, wire.BadLength(b)
		case size > stream.MaxBufferedFrame && size > len(b), seen > stream.MaxBufferedFrame:
			ex.ahead.batch.progress, ex.ahead.batch.tiesBlock, ex.ahead.routingInfo.incomplete = progressComplex, true, true
			return routing.Write, true, nil // The batch is too large to buffer.
		case len(b) == 0 && seen > 0 && ex.progress.clientSilent:
			ex.ahead.batch.progress, ex.ahead.routingInfo.incomplete = progressComplex, true
			return routing.Write, true, nil // As after Flush, the batch may continue with a write.
		case size == 0 || size > len(b):
			ex.progress.awaitingClient = len(b) == 0 && seen > 0
			ex.input.Reserve(seen + max(size, wire.HeaderLen))
			return need, false, nil
		}
		frameNeed, end := ex.scanFrame(typ, b[wire.HeaderLen:size])
		if ex.session.Tx.Movable() || ex.ahead.batch.begin != nil {
			frameNeed = min(frameNeed, ex.needIfTying(sqlparse.NamesTransactionTime(b[wire.HeaderLen:size])))
		}
		if ex.ahead.batch.setsLocally {
			ex.noteRoleSetting(typ, b[wire.HeaderLen:size])
		}
		if typ == wire.Flush {
			frameNeed = ex.needAtFlush(need)
		}
		if frameNeed == routing.Write {
			need = routing.Write
		}
		if end {
			if b := &ex.ahead.batch; b.setsLocally && b.binds != b.executes { // It is unclear which settings take effect.
				need = routing.Write
			}
			ex.ahead.batch.size = seen + size
			return need, true, nil
		}
		b = b[size:]
	}
}

// scanFrame returns the kind of node that one frame needs, and whether the frame ends the batch.
func (ex *exchange) scanFrame(typ byte, body []byte) (need routing.Need, end bool) {
	switch typ {
	case wire.Query:
		sql, _, _ := wire.CString(body)
		f := ex.classify(sql)
		ex.ahead.batch.isQuery = true
		ex.ahead.batch.noteUnnamedUse(unnamedReplaced)
		ex.ahead.batch.trackProgress(typ, body, f)
		return min(ex.statementNeed(f), ex.needIfTying(f.OnlySetsLocally && !isRepeatable(f, sql))), true
	case wire.Parse:
		name, rest, _ := wire.CString(body)
		sql, _, _ := wire.CString(rest)
		f := ex.classify(sql)
		if len(name) == 0 {
			ex.ahead.unnamed = f
			ex.ahead.batch.noteUnnamedUse(unnamedReplaced)
		}
		ex.ahead.batch.trackProgress(typ, body, f)
		return ex.statementNeed(f), false
	case wire.Bind:
		portal, rest, _ := wire.CString(body)
		name, _, _ := wire.CString(rest)
		f := ex.factsOf(name)
		ex.ahead.batch.binds++
		if len(name) == 0 {
			ex.ahead.batch.noteUnnamedUse(unnamedInherited)
		}
		ex.ahead.batch.trackProgress(typ, body, f)
		return min(ex.statementNeed(f), ex.needIfTying(len(portal) > 0)), false
	case wire.FunctionCall:
		ex.ahead.batch.progress = progressComplex
		ex.ahead.routingInfo.needPrimary(routing.Writes)
		return routing.Write, true
	case wire.Flush: // needAtFlush decides.
		ex.ahead.batch.progress = progressComplex
		return routing.Read, true
	case wire.Execute:
		ex.ahead.batch.executes++
	case wire.Describe:
		ex.ahead.batch.describes = true
	}
	if (typ == wire.Describe || typ == wire.Close) && string(body) == "S\x00" {
		ex.ahead.batch.noteUnnamedUse(unnamedInherited)
		if typ == wire.Close {
			ex.ahead.batch.noteUnnamedUse(unnamedReplaced)
		}
	}
	ex.ahead.batch.trackProgress(typ, body, nil)
	return ex.needIfTying(typ == wire.Execute && message.HasRowLimit(body)), typ == wire.Sync || typ == wire.Terminate
}

// classify parses a query and keeps its facts for encode. It returns the facts as corrected by the
// current catalog, which only scanBatch uses.
func (ex *exchange) classify(sql []byte) *sqlparse.Facts {
	ex.yieldIfParsing()
	f := ex.session.parse(sql)
	ex.ahead.facts = append(ex.ahead.facts, f)
	return ex.noteRouting(f)
}

// parsesPerYield is the number of uncached queries that are parsed before the exchange yields to other
// sessions on its loop. Each parse may take milliseconds.
const parsesPerYield = 4

// yieldIfParsing yields to other sessions after parsesPerYield queries have been parsed. The parser has
// a single counter, so parses on other loops count too.
func (ex *exchange) yieldIfParsing() {
	parsed := ex.session.worker.parser.Parsed()
	if parsed-ex.ahead.parsedAtYield >= parsesPerYield {
		ex.task.Yield()
		ex.ahead.parsedAtYield, ex.progress.yielded = parsed, true
	}
}

// noteRouting corrects the facts of a statement by the catalog, adds them to the batch's routing
// information, and returns them.
func (ex *exchange) noteRouting(f *sqlparse.Facts) *sqlparse.Facts {
	ex.awaitCatalogWithoutPrimary()
	f = ex.session.resolveFacts(f)
	ex.ahead.routingInfo.add(f, ex.session)
	return f
}

// nextFacts returns the facts of the next Query or Parse. It takes them from scanBatch, or parses sql
// if the frame was not scanned.
func (ex *exchange) nextFacts(sql []byte) *sqlparse.Facts {
	if len(ex.ahead.facts) == 0 {
		ex.yieldIfParsing()
		return ex.session.parse(sql)
	}
	f := ex.ahead.facts[0]
	ex.ahead.facts = ex.ahead.facts[:copy(ex.ahead.facts, ex.ahead.facts[1:])] // Copying keeps the array for reuse.
	return f
}

// clearFacts drops the facts that were kept for encode.
func (l *lookahead) clearFacts() {
	clear(l.facts)
	l.facts = l.facts[:0]
}

// factsOf returns the facts of a prepared statement at this point in the batch. It returns nil if there
// is no such statement, or if the batch itself prepares the name.
func (ex *exchange) factsOf(name []byte) *sqlparse.Facts {
	if len(name) == 0 {
		return ex.noteRouting(ex.ahead.unnamed)
	}
	return ex.noteRouting(ex.session.Statements.FactsOf(name))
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
