package sqlparse

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// stmtFacts is one statement's contribution to Facts.
type stmtFacts struct {
	kind   Kind
	traits Traits
	pin    Pin
	state  State // state is in addition to the state that pin implies.
	tag    string

	exclusiveDatabase  string
	terminatesSessions bool
	concurrent         bool
	awaitsLockers      bool
	executes           string // executes is the statement name in EXECUTE.
	modes              Modes
	advisory           Advisory
	lookupColumns      []string
	insertsValues      bool
	createsTable       bool
	setsLocally        bool
	clearsSession      bool
	setsSession        bool
	reset              SessionReset
	pids               []PIDColumn

	tables        []Table
	functions     []Function
	indirectCalls []IndirectCall
	fields        []Field
}

// classify parses sql and returns the combined facts of its statements.
func classify(sql string) *Facts {
	var stmts []stmtFacts
	for _, chunk := range splitChunks(sql) {
		tree, err := parse(chunk)
		if err != nil {
			f := unknownFacts()
			f.readWords(sql)
			return f
		}
		for _, s := range tree.Stmts {
			stmts = append(stmts, classifyStmt(s.Stmt))
		}
	}
	if len(stmts) == 0 {
		return &Facts{Kind: Empty, OnlyClearsSession: true, OnlyChangesSession: true, Opening: OpensNothing, shared: new(sharedState)}
	}
	return mergeStmtFacts(stmts)
}

// mergeStmtFacts combines the facts of the statements of one query.
func mergeStmtFacts(stmts []stmtFacts) *Facts {
	first := stmts[0]
	f := &Facts{Statements: len(stmts), Kind: first.kind, Tag: first.tag, Advisory: first.advisory, LookupColumns: first.lookupColumns, InsertsValues: first.insertsValues, shared: new(sharedState)}
	f.Concurrent = first.concurrent && len(stmts) == 1
	f.AwaitsLockers = f.Concurrent && first.awaitsLockers
	var tables orderedSet[Table]
	var functions orderedSet[Function]
	var indirectCalls orderedSet[IndirectCall]
	f.OnlySetsLocally = !slices.ContainsFunc(stmts, func(v stmtFacts) bool { return !v.setsLocally })
	f.Opening = openingOf(stmts)
	f.OnlyClearsSession = !slices.ContainsFunc(stmts, func(v stmtFacts) bool { return !v.clearsSession })
	f.OnlyChangesSession = !slices.ContainsFunc(stmts, func(v stmtFacts) bool { return !v.clearsSession && !v.setsSession })
	f.Resets = resetsOf(stmts)
	for i, v := range stmts {
		for _, c := range v.pids {
			c.Statement = i
			f.PIDColumns = append(f.PIDColumns, c)
		}
		f.Traits = f.Traits.join(v.traits)
		f.Modes.override(v.modes)
		tables.add(v.tables)
		functions.add(v.functions)
		indirectCalls.add(v.indirectCalls)
		f.Fields = append(f.Fields, v.fields...)
		if v.traits.Has(Begins) && !v.traits.Has(ReadOnlyTx) {
			f.Traits &^= ReadOnlyTx // This block may be the one that stays open.
		}
		f.State |= v.state | v.pin.State()
		if f.Pin == PinNone {
			f.Pin = v.pin
		}
		if v.exclusiveDatabase != "" {
			f.ExclusiveDatabase = cmp.Or(f.ExclusiveDatabase, v.exclusiveDatabase)
			f.ExclusiveDatabases = append(f.ExclusiveDatabases, v.exclusiveDatabase)
			f.TerminatesSessions = v.terminatesSessions
		}
		if v.executes != "" {
			f.Executes = append(f.Executes, v.executes)
		}
	}
	f.Tables, f.Functions, f.IndirectCalls = tables.list, functions.list, indirectCalls.list
	slices.Sort(f.Fields)
	f.Fields = slices.Clone(slices.Compact(f.Fields))
	if slices.ContainsFunc(f.Tables, func(t Table) bool { return t.Written && t.Name == "pg_settings" }) {
		f.State |= StateSettings // An UPDATE of pg_settings acts as SET.
	}
	if len(stmts) > 1 {
		f.Traits |= MultiStatement
		f.Tag, f.Advisory, f.LookupColumns, f.InsertsValues = "", AdvisoryNone, nil, false
	}
	return f
}

// classifyStmt returns the facts of one statement.
func classifyStmt(stmt *pg.Node) stmtFacts {
	s := analyze(stmt)
	v := s.classifyStmt(stmt)
	v.concurrent, v.awaitsLockers = isConcurrent(stmt), awaitsLockers(stmt)
	v.advisory, v.pids = advisoryOf(stmt), pidColumns(stmt.GetSelectStmt())
	v.lookupColumns, v.insertsValues = s.lookupColumns(stmt), s.insertsValues(stmt)
	v.createsTable, v.setsLocally = s.createsTable, onlySetsLocally(stmt)
	v.clearsSession = onlyClearsSession(stmt, v)
	v.setsSession = onlySetsSession(stmt, v)
	v.reset = sessionResetOf(stmt, v)
	v.tables, v.functions, v.indirectCalls, v.fields = s.tables, s.functions, s.indirectCalls, s.fields
	return v
}

// classifyStmt classifies a query by its contents, and any other statement by its kind.
func (a *analyzer) classifyStmt(stmt *pg.Node) stmtFacts {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_SelectStmt:
		return a.classifyQuery(Select, 0)
	case *pg.Node_InsertStmt:
		return a.classifyQuery(Insert, Writes)
	case *pg.Node_UpdateStmt:
		return a.classifyQuery(Update, Writes)
	case *pg.Node_DeleteStmt:
		return a.classifyQuery(Delete, Writes)
	case *pg.Node_MergeStmt:
		return a.classifyQuery(Merge, Writes)
	case *pg.Node_CallStmt:
		return a.classifyQuery(Call, Writes)
	case *pg.Node_CopyStmt:
		return a.classifyCopy(n.CopyStmt)
	case *pg.Node_ExplainStmt:
		return a.classifyExplain(n.ExplainStmt)
	case *pg.Node_DeclareCursorStmt:
		return a.classifyDeclare(n.DeclareCursorStmt)
	case *pg.Node_CreateTableAsStmt:
		return a.classifyCreateAs(stmt)
	case *pg.Node_TransactionStmt:
		return classifyTransaction(n.TransactionStmt)
	case *pg.Node_VariableSetStmt:
		return classifySet(n.VariableSetStmt)
	case *pg.Node_VariableShowStmt:
		return stmtFacts{kind: Show, traits: PrimaryOnly | NodeLocal}
	}
	return classifyUtility(stmt)
}

// classifyUtility classifies the statements whose facts do not depend on the expressions in them.
func classifyUtility(stmt *pg.Node) stmtFacts {
	switch stmt.GetNode().(type) {
	case *pg.Node_PrepareStmt:
		return stmtFacts{kind: Prepare, traits: sessionOnPrimary | SessionState | Prepares}
	case *pg.Node_ListenStmt:
		return stmtFacts{kind: Listen, traits: Writes | SessionState, pin: PinListen}
	case *pg.Node_LoadStmt:
		return stmtFacts{kind: Utility, traits: Writes | SessionState, pin: PinLoad}
	case *pg.Node_ExecuteStmt:
		return stmtFacts{kind: Execute, traits: Writes, executes: stmt.GetExecuteStmt().Name}
	case *pg.Node_DeallocateStmt:
		return stmtFacts{kind: Deallocate, traits: sessionOnAnyNode | SessionState | Prepares}
	case *pg.Node_DiscardStmt:
		return classifyDiscard(stmt.GetDiscardStmt())
	case *pg.Node_UnlistenStmt:
		return stmtFacts{kind: Unlisten, traits: sessionOnAnyNode | SessionState | Releases}
	case *pg.Node_FetchStmt:
		return stmtFacts{kind: Fetch, traits: Writes | Cursors}
	case *pg.Node_ClosePortalStmt:
		return stmtFacts{kind: Close, traits: sessionOnAnyNode | Releases | Cursors}
	case *pg.Node_NotifyStmt:
		return stmtFacts{kind: Notify, traits: Writes}
	case *pg.Node_LockStmt:
		return stmtFacts{kind: Lock, traits: Writes | Locks}
	case *pg.Node_DoStmt:
		return stmtFacts{kind: Do, traits: Writes | SessionState, state: StateDynamic}
	case *pg.Node_VacuumStmt:
		return stmtFacts{kind: Vacuum, traits: Writes}
	case *pg.Node_CheckPointStmt, *pg.Node_ClusterStmt, *pg.Node_ReindexStmt,
		*pg.Node_AlterSystemStmt, *pg.Node_ConstraintsSetStmt:
		return stmtFacts{kind: Utility, traits: Writes}
	}
	return classifyDDL(stmt)
}

// classifyDiscard classifies DISCARD. Only DISCARD ALL drops prepared statements and settings.
func classifyDiscard(n *pg.DiscardStmt) stmtFacts {
	v := stmtFacts{kind: Discard, traits: sessionOnAnyNode | SessionState | Releases}
	if n.Target == pg.DiscardMode_DISCARD_ALL {
		v.traits |= Prepares
	}
	return v
}

// executedName returns the statement name in EXECUTE or CREATE TABLE AS EXECUTE, or "".
func executedName(n *pg.Node) string {
	if as := n.GetCreateTableAsStmt(); as != nil {
		n = as.Query
	}
	return n.GetExecuteStmt().GetName()
}

// classifyCopy classifies COPY. Only COPY ... TO STDOUT of a table or of a read-only query is a read.
func (a *analyzer) classifyCopy(n *pg.CopyStmt) stmtFacts {
	switch {
	case n.IsFrom:
		return a.classifyQuery(CopyFrom, Writes)
	case n.Filename != "" || n.IsProgram:
		return a.classifyQuery(CopyTo, Writes)
	}
	return a.classifyQuery(CopyTo, 0)
}

// classifyExplain classifies EXPLAIN. Without ANALYZE nothing is executed, so it is a read unless it
// refers to temporary objects or a prepared statement. ANALYZE counts regardless of its argument,
// because constants are not part of the shape.
func (a *analyzer) classifyExplain(n *pg.ExplainStmt) stmtFacts {
	for _, option := range n.Options {
		if option.GetDefElem().GetDefname() == "analyze" {
			v := a.classifyStmt(n.Query)
			v.kind = Explain
			return v
		}
	}
	if a.sessionOnly || executedName(n.Query) != "" {
		return stmtFacts{kind: Explain, traits: Writes, executes: executedName(n.Query)}
	}
	return stmtFacts{kind: Explain}
}

// cursorHold is CURSOR_OPT_HOLD from nodes/parsenodes.h.
const cursorHold = 0x20

func (a *analyzer) classifyDeclare(n *pg.DeclareCursorStmt) stmtFacts {
	v := a.classifyQuery(Declare, Writes|Cursors)
	if n.Options&cursorHold != 0 && v.pin == PinNone {
		v.pin = PinHoldCursor
		v.traits |= SessionState
	}
	return v
}
