package server

import (
	"slices"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/guard"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// statementGuards finds the rules that apply to a session's statements, and holds their slots. It never waits.
type statementGuards struct {
	session  *session
	input    *stream.Input
	pipeline *pipeline.Queue

	rules *guard.Rules // rules is nil unless a statement is blocked or limited; see guards.go.
	slots guard.Slots  // slots holds the session's slots of limited statements.
	// rulesAreNew is set if the rules have changed since the current batch began.
	rulesAreNew bool
}

// refresh adopts the cluster's current rules.
func (sg *statementGuards) refresh() {
	if rules := sg.session.cluster.guards.Current(); rules != sg.rules {
		sg.rules, sg.rulesAreNew = rules, true
	}
}

// enforce takes the slots that a statement of the open batch needs, or returns the error that it gets.
func (sg *statementGuards) enforce(guards []*guard.Guard) *wire.Error {
	if i := slices.IndexFunc(guards, (*guard.Guard).Blocks); i >= 0 {
		return guards[i].Refuse()
	}
	for _, g := range guards {
		if batches := sg.pipeline.Unanswered() + 1; sg.rulesAreNew { // The batch has had no chance to wait.
			sg.slots.Adopt(g, batches)
		} else if !sg.slots.Take(g, batches) {
			return g.Refuse()
		}
	}
	return nil
}

// applyingTo returns the guards that apply to a statement. f may be nil. sql is nil for a prepared statement.
func (sg *statementGuards) applyingTo(f *sqlparse.Facts, sql []byte) (all []*guard.Guard) {
	for _, id := range sg.ruleIDs(f, sql) {
		if g := sg.rules.Find(id); g != nil {
			all = append(all, g)
		}
	}
	return all
}

// ruleIDs returns the IDs of a statement and of the prepared statements that it runs with EXECUTE. If sql is
// not nil, they include those that the query itself prepares.
func (sg *statementGuards) ruleIDs(f *sqlparse.Facts, sql []byte) []string {
	ids := slices.Clip(f.RuleIDs())
	if f == nil || len(f.Executes) == 0 || (f.Kind == sqlparse.Explain && f.Statements == 1) {
		return ids
	}
	for _, name := range f.Executes {
		ids = append(ids, sg.session.Statements.Get(name).Facts().RuleIDs()...)
		for effects := range sg.pipeline.AllBatches {
			for _, p := range effects.ChangesTo(name) {
				ids = append(ids, p.Facts().RuleIDs()...)
			}
		}
	}
	if sql != nil && f.Traits.Has(sqlparse.Prepares) {
		for _, c := range sg.session.details(f, func() []byte { return sql }).PrepareCommands {
			if slices.Contains(f.Executes, c.Name) {
				ids = append(ids, c.Inner.RuleIDs()...)
			}
		}
	}
	return ids
}

// runningIDs returns the rule IDs of the statements that the session's node is working on.
func (sg *statementGuards) runningIDs() (ids []string) {
	for _, f := range sg.session.runningStatements() {
		ids = append(ids, sg.ruleIDs(f, nil)...)
	}
	return ids
}

// batchPreview says which rules apply to the client's next batch, as far as it has arrived.
type batchPreview struct {
	complete bool
	// blocked is set if the first statement is blocked, so that the batch can fail without a server.
	blocked *guard.Guard
	limits  []*guard.Guard // limits is in the order of guard.Compare.
}

// previewBatch finds the rules for the next batch. parse returns the facts of each Query and Parse in turn.
func (sg *statementGuards) previewBatch(parse func(sql []byte) *sqlparse.Facts) (p batchPreview) {
	statements, complete := sg.nextStatements(parse)
	for i, st := range statements {
		for _, g := range sg.applyingTo(st.facts, st.sql) {
			switch {
			case !g.Blocks():
				p.limits = append(p.limits, g)
			case i == 0 && !st.onlyParsed && !sg.session.opensBlock(st.facts):
				p.blocked = g
			}
		}
	}
	slices.SortFunc(p.limits, guard.Compare)
	p.limits, p.complete = slices.Compact(p.limits), complete
	return p
}

// nextStatement is a statement that the client's next batch will run.
type nextStatement struct {
	facts      *sqlparse.Facts // facts is nil if there is no such prepared statement.
	sql        []byte          // sql is set for a Query.
	onlyParsed bool            // onlyParsed is set if the batch has stopped at Flush, and may yet run the statement.
}

// nextStatements returns the statements in the buffered frames of the next batch, and whether these frames
// include the end of the batch.
func (sg *statementGuards) nextStatements(parse func(sql []byte) *sqlparse.Facts) (all []nextStatement, complete bool) {
	var parsed map[string]*sqlparse.Facts // parsed holds the statements that the batch itself prepares.
	for b := sg.input.Pending(); ; {
		typ, size := wire.Peek(b)
		if size <= 0 || (size > len(b) && (typ != wire.Bind || size <= stream.MaxBufferedFrame)) {
			return all, false
		}
		first, rest, _ := wire.CString(b[wire.HeaderLen:min(size, len(b))])
		second, _, named := wire.CString(rest)
		switch typ {
		case wire.Query:
			return append(all, nextStatement{facts: parse(first), sql: first}), true
		case wire.Parse:
			if parsed == nil {
				parsed = map[string]*sqlparse.Facts{}
			}
			parsed[string(first)] = parse(second)
		case wire.Bind:
			f, ok := parsed[string(second)]
			if !ok && named {
				f = sg.session.Statements.FactsOf(second)
			}
			all = append(all, nextStatement{facts: f})
		case wire.Flush: // asyncpg, for example, sends Bind after it has read the reply to Parse.
			for _, f := range parsed {
				all = append(all, nextStatement{facts: f, onlyParsed: true})
			}
			return all, true
		case wire.Sync, wire.FunctionCall, wire.Terminate:
			return all, true
		}
		b = b[min(size, len(b)):]
	}
}
