package sqlparse

import (
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// analyzer collects the effects of all parts of a statement, at any depth.
type analyzer struct {
	traits             Traits
	pin                Pin
	state              State // state combines the state of all pins.
	sessionOnly        bool  // sessionOnly is set if the statement names an object in pg_temp.
	callsUserFunctions bool  // callsUserFunctions is set if the statement calls functions that are not built in.
	changesSession     bool  // changesSession is set if it has a call for which changesOnlySession is true.
	mayLeaveDefault    bool  // mayLeaveDefault is set if it calls set_config in other ways than setsGivenValue describes.
	selects            int   // selects counts the SELECTs, including subqueries.
	createsTable       bool  // createsTable is set for SELECT INTO.
	hasWith            bool
	fields             []Field
	inventory
	selections
}

// classifyQuery returns the facts of a statement that executes as a query. base has the traits that it
// has regardless of its contents.
func (a *analyzer) classifyQuery(kind Kind, base Traits) stmtFacts {
	v := stmtFacts{kind: kind, traits: base | a.traits, pin: a.pin, state: a.state}
	if a.pin != PinNone {
		v.traits |= SessionState
	}
	if a.callsUserFunctions {
		v.traits = v.traits.join(Writes | CatalogDecides)
	}
	if a.changesSession {
		v.traits = v.traits.join(sessionOnAnyNode)
	}
	if a.mayLeaveDefault {
		v.traits = v.traits.join(sessionOnPrimary)
	}
	return v
}

func analyze(stmt *pg.Node) *analyzer {
	s := &analyzer{inventory: inventory{role: map[*pg.RangeVar]role{}, inDDL: isDefinition(stmt)}}
	s.walk(stmt.ProtoReflect())
	s.fields = s.resolveFields()
	s.mayLeaveDefault = s.mayLeaveDefault && !selectsOnly(stmt.GetSelectStmt(), setsGivenValue)
	return s
}

func (a *analyzer) visit(part any) {
	switch n := part.(type) {
	case *pg.InsertStmt, *pg.UpdateStmt, *pg.DeleteStmt, *pg.MergeStmt:
		a.traits |= Writes
	case *pg.SelectStmt:
		a.selects++
	case *pg.SQLValueFunction:
		if isTransactionTime(n.Op) {
			a.traits |= TransactionBound
		}
	case *pg.LockingClause:
		a.traits |= Writes | Locks
	case *pg.IntoClause:
		a.traits |= Writes
		a.createsTable = true
		if !isTemporary(n.Rel) { // Its columns may have any type.
			a.traits |= Redefines
		}
		if lastsInSession(n.Rel, n.OnCommit) {
			a.addPin(PinTempTable)
		}
	case *pg.RangeVar:
		a.visitRelation(n)
	case *pg.FuncCall:
		a.visitCall(n)
	case *pg.A_Expr:
		a.addIndirectCall(n.Name)
	case *pg.SubLink:
		a.addIndirectCall(n.OperName)
	case *pg.SortBy:
		a.addIndirectCall(n.UseOp)
	case *pg.CommonTableExpr:
		a.hasWith = true
	case *pg.TypeName:
		a.addIndirectCall(n.Names)
	}
}

func (a *analyzer) addPin(why Pin) {
	a.state |= why.State()
	if a.pin == PinNone || why == PinProcess {
		a.pin = why
	}
}

func (a *analyzer) visitRelation(n *pg.RangeVar) {
	a.addRelation(n)
	a.noteSystemRelation(n.Schemaname, n.Relname)
}

// noteSystemRelation adds the traits of a temporary relation or a system view.
func (a *analyzer) noteSystemRelation(schema, name string) {
	if isTempSchema(schema) {
		a.traits |= Writes
		a.sessionOnly = true
	}
	if schema == "" || schema == "pg_catalog" {
		a.traits = a.traits.join(traitsOf(name))
	}
}

func (a *analyzer) visitCall(n *pg.FuncCall) {
	a.addCall(n)
	name, builtIn := functionName(n)
	// A transaction takes its own settings along when it moves to another server connection.
	readsUniformSetting := name == currentSetting && len(n.Args) > 0 && !readsNodeLocalSetting(n.Args[0])
	if builtIn && boundToTransaction(name, len(n.Args)) && !readsUniformSetting {
		a.traits |= TransactionBound
	}
	switch {
	case isTempSchema(n.Funcname[0].GetString_().GetSval()):
		a.traits |= Writes
		a.sessionOnly = true
	case survivesReset(name):
		a.traits |= Writes
		a.addPin(PinProcess)
	case mayBeUserDefined(n):
		a.callsUserFunctions = true
	case executesQueries(name):
		a.traits |= Writes
		a.state |= StateDynamic
	case readsUniformSetting:
	case OnlyReads(name):
		a.traits = a.traits.join(traitsOf(name))
	case name == "set_config" && len(n.Args) == 3 && isTrue(n.Args[2]): // This acts like SET LOCAL.
		a.traits |= TransactionBound
		a.state |= StateLocalSettings
	case changesOnlySession(name, n.Args):
		a.changesSession = true
		a.mayLeaveDefault = a.mayLeaveDefault || name == "set_config"
		a.recordSessionEffects(name)
	default:
		a.traits |= Writes
		a.recordSessionEffects(name)
	}
}

// mayBeUserDefined reports whether a call is not known to be of a built-in function.
func mayBeUserDefined(n *pg.FuncCall) bool {
	name, builtIn := functionName(n)
	return !builtIn || (len(n.Funcname) == 1 && !isBuiltIn(name))
}

// functionName returns the name of a called function, and whether its qualification allows it to be
// built in.
func functionName(n *pg.FuncCall) (string, bool) {
	parts := n.Funcname
	name := parts[len(parts)-1].GetString_().GetSval()
	switch len(parts) {
	case 1:
		return name, true
	case 2:
		return name, parts[0].GetString_().GetSval() == "pg_catalog"
	}
	return name, false
}

// recordSessionEffects records the effects of built-in functions that create, read or release session
// state.
func (a *analyzer) recordSessionEffects(name string) {
	switch {
	case takesSessionLock(name):
		a.addPin(PinAdvisoryLock)
	case name == "setseed":
		a.addPin(PinSessionSet)
	case strings.HasPrefix(name, "pg_advisory_unlock"):
		a.traits |= Releases
	case name == "currval", name == "lastval":
		a.traits |= Sequences
	case name == "set_config":
		a.traits |= SessionState | Configures
	}
}

// isTrue reports whether arg is the keyword true. Other spellings are constants, which are not part of
// the shape.
func isTrue(arg *pg.Node) bool { return arg.GetAConst().GetBoolval().GetBoolval() }

func isTempSchema(name string) bool { return strings.HasPrefix(name, "pg_temp") }
