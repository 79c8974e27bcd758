package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// gather looks ahead over the batch that the client has begun and says what it
// needs of a node. ok is false while too little has come to know: a batch ends
// with Query, Sync, Flush or FunctionCall, or when the client falls silent. The facts
// found on the way are kept for encode.
func (u planner) gather() (need routing.Need, ok bool, err error) {
	u.ahead.forget()
	u.ahead.unnamed = u.session.statements.unnamed.facts
	u.ahead.remarks, u.ahead.batch, need = remarks{}, batch{}, routing.Read
	for b := u.input.pending(); ; {
		typ, size := wire.Peek(b)
		seen := len(u.input.pending()) - len(b)
		switch {
		case size < 0:
			return need, false, wire.BadLength(b)
		case size > maxGather && size > len(b), seen > maxGather:
			u.ahead.batch.run, u.ahead.batch.ties = odd, true
			return routing.Write, true, nil // not worth the memory
		case len(b) == 0 && seen > 0 && u.pace.lulled:
			u.ahead.batch.run = odd
			return routing.Write, true, nil // as behind Flush
		case size == 0 || size > len(b):
			u.pace.stalled = len(b) == 0 && seen > 0
			u.input.buffer.fit(u.input.taken + seen + max(size, wire.HeaderLen))
			return need, false, nil
		}
		frameNeed, end := u.judge(typ, b[wire.HeaderLen:size])
		if u.session.tx.block.loose || u.ahead.batch.opens != nil {
			frameNeed = min(frameNeed, u.leaves(sqlparse.NamesTransactionTime(b[wire.HeaderLen:size])))
		}
		if frameNeed == routing.Write {
			need = routing.Write
		}
		if end {
			u.ahead.batch.size = seen + size
			return need, true, nil
		}
		b = b[size:]
	}
}

// judge says what one frame needs, and whether the batch ends with it.
func (u planner) judge(typ byte, body []byte) (need routing.Need, end bool) {
	switch typ {
	case wire.Query:
		sql, _, _ := wire.CString(body)
		f := u.classify(sql)
		u.ahead.batch.uses(unnamedReplaced)
		u.ahead.batch.look(typ, body, f)
		return u.need(f), true
	case wire.Parse:
		name, rest, _ := wire.CString(body)
		sql, _, _ := wire.CString(rest)
		f := u.classify(sql)
		if len(name) == 0 {
			u.ahead.unnamed = f
			u.ahead.batch.uses(unnamedReplaced)
		}
		u.ahead.batch.look(typ, body, f)
		return u.need(f), false
	case wire.Bind:
		portal, rest, _ := wire.CString(body)
		name, _, _ := wire.CString(rest)
		f := u.factsOf(name)
		if len(name) == 0 {
			u.ahead.batch.uses(unnamedInherited)
		}
		u.ahead.batch.look(typ, body, f)
		return min(u.need(f), u.leaves(len(portal) > 0)), false
	case wire.FunctionCall, wire.Flush: // behind Flush the batch may go on with a write
		u.ahead.batch.run = odd
		return routing.Write, true
	}
	if (typ == wire.Describe || typ == wire.Close) && string(body) == "S\x00" {
		u.ahead.batch.uses(unnamedInherited)
		if typ == wire.Close {
			u.ahead.batch.uses(unnamedReplaced)
		}
	}
	u.ahead.batch.look(typ, body, nil)
	return u.leaves(typ == wire.Execute && limited(body)), typ == wire.Sync || typ == wire.Terminate
}

// classify looks a text up and keeps the facts for encode; what they say about this
// database now is for gather only.
func (u planner) classify(sql []byte) *sqlparse.Facts {
	u.giveWay()
	f := u.session.texts().parse(sql)
	u.ahead.facts = append(u.ahead.facts, f)
	return u.remark(f)
}

// mostParses is how many texts that the cache does not know are parsed before others on
// the loop have their turn. Each may take milliseconds.
const mostParses = 4

// giveWay lets others have their turn when the client has sent many texts that had to be
// parsed. Those of other loops count too, for they are not counted apart.
func (u planner) giveWay() {
	parsed := u.session.worker.srv.parser.Parsed()
	if parsed-u.ahead.parsed >= mostParses {
		u.task.GiveWay()
		u.ahead.parsed, u.pace.gaveWay = parsed, true
	}
}

// remark judges the facts of a statement and notes what routing must know of them.
func (u planner) remark(f *sqlparse.Facts) *sqlparse.Facts {
	f = u.session.catalogUser().judged(f)
	u.ahead.remarks.add(f, u.session.worker.srv.nodes())
	return f
}

// nextFacts are the facts of the next Query or Parse in order, as gathered or
// found now.
func (u planner) nextFacts(sql []byte) *sqlparse.Facts {
	if len(u.ahead.facts) == 0 {
		u.giveWay()
		return u.session.texts().parse(sql)
	}
	f := u.ahead.facts[0]
	u.ahead.facts = u.ahead.facts[:copy(u.ahead.facts, u.ahead.facts[1:])] // keeps the array
	return f
}

// forget drops what was gathered for encode.
func (l *lookahead) forget() {
	clear(l.facts)
	l.facts = l.facts[:0]
}

// factsOf are the facts of a prepared statement as of the batch; nil when there
// is none of the name, or when the batch itself names it.
func (u planner) factsOf(name []byte) *sqlparse.Facts {
	if len(name) == 0 {
		return u.remark(u.ahead.unnamed)
	}
	return u.remark(u.session.statements.named[string(name)].facts)
}
