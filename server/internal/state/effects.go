package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// Effects describes what a batch does to its session. The effects are applied when the batch has been
// answered.
type Effects struct {
	wrote          bool
	mayWrite       bool                   // mayWrite is set if a statement on the primary is not proven to be a plain read.
	changesCatalog bool                   // changesCatalog is set if the batch may invalidate the catalog snapshot.
	definitions    *sqlparse.Redefinition // definitions describes the batch's DDL, or is nil.
	mayBeDDL       bool                   // mayBeDDL is set if the batch may contain DDL.
	blockEffects
	checkTags bool // checkTags is set if the command tag of a DISCARD, PREPARE or DEALLOCATE must be checked.
	// checkAllTags is set if a query was too long to analyze, so that all its tags must be checked.
	checkAllTags   bool
	unparsed       *unparsedEffects // unparsed is nil if the parser understood all of the batch's SQL.
	releases       sqlparse.State   // releases holds the kinds of session state that the batch may have released.
	deallocatesAll bool             // deallocatesAll is set from DEALLOCATE ALL or DISCARD ALL until its tag.
	resets         bool             // resets is set if the batch has RESET or DISCARD ALL.
	discards       bool             // discards is set from DISCARD ALL until the startup values are restored.
	// unknown holds the kinds of session state that only the server can report afterwards.
	unknown sqlparse.State
	pin     sqlparse.Pin
	settingEffects
	// discardsPlans and discardsSequences are set if the batch has such a hidden DISCARD.
	discardsPlans, discardsSequences bool
	readsSequenceValue               bool            // readsSequenceValue is set if the batch calls currval or lastval.
	rewritten                        bool            // rewritten is set by AddRewrite.
	lastWrite                        *sqlparse.Facts // lastWrite is the batch's last statement that changes rows.
	signals                          routing.Reach   // signals holds the signal functions that its dynamic SQL names.
	// preparedForFunctions lists the statements that were prepared on the server because a function may
	// use them.
	preparedForFunctions []string
	// unexecuted is the statement of the last portal while that is bound but not executed.
	unexecuted *sqlparse.Facts
	// nameChanges lists the batch's PREPARE and DEALLOCATE statements in order.
	nameChanges []nameChange
	facts       *sqlparse.Facts // facts belongs to the batch's last statement.
	statements  int             // statements counts the calls of AddStatement.
	ownError    *wire.Error
	end         int // end is the offset of the batch's end in the exchange's input.
}

func (e *Effects) Wrote() bool                         { return e.wrote }
func (e *Effects) ChangesCatalog() bool                { return e.changesCatalog }
func (e *Effects) Definitions() *sqlparse.Redefinition { return e.definitions }
func (e *Effects) MayBeDDL() bool                      { return e.mayBeDDL }
func (e *Effects) Discards() bool                      { return e.discards }
func (e *Effects) Unknown() sqlparse.State             { return e.unknown }
func (e *Effects) DiscardsPlans() bool                 { return e.discardsPlans }
func (e *Effects) DiscardsSequences() bool             { return e.discardsSequences }
func (e *Effects) ReadsSequenceValue() bool            { return e.readsSequenceValue }
func (e *Effects) LastWrite() *sqlparse.Facts          { return e.lastWrite }
func (e *Effects) Signals() routing.Reach              { return e.signals }
func (e *Effects) Facts() *sqlparse.Facts              { return e.facts }
func (e *Effects) TakesSnapshot() bool                 { return e.takesSnapshot }
func (e *Effects) End() int                            { return e.end }

// blockEffects describes what a batch does to the transaction block.
type blockEffects struct {
	begins bool           // begins is set if the batch has BEGIN.
	modes  sqlparse.Modes // modes holds the modes of the BEGIN after the batch's last COMMIT or ROLLBACK.
	ends   bool           // ends is set if the batch has COMMIT or ROLLBACK.
	// isolation is the level that the batch gives its last transaction, if any. In doubt it is READ COMMITTED.
	isolation                     sqlparse.Isolation
	leavesBlock                   bool // leavesBlock is set if no BEGIN follows the last end of a block.
	maySerialize                  bool // maySerialize is set if the batch may choose SERIALIZABLE.
	namesRepeatable               bool // namesRepeatable is set if any of its transactions chooses REPEATABLE READ.
	takesSnapshot                 bool // takesSnapshot is set if the batch is certain to read in that transaction.
	runsPastCommit, runsProcedure bool
}

// RunsPastCommit reports whether another statement may follow a COMMIT in the batch.
func (b *blockEffects) RunsPastCommit() bool { return b.runsPastCommit }

// RunsProcedure reports whether the batch has a CALL or DO, which can commit unless a block is open before the batch.
func (b *blockEffects) RunsProcedure() bool { return b.runsProcedure }

func (b *blockEffects) noteEarlyCommit(f *sqlparse.Facts) {
	b.runsPastCommit = b.runsPastCommit || b.ends || f.Opaque() || f.Traits.Has(sqlparse.Ends|sqlparse.MultiStatement)
	mayBeProcedure := f.Kind == sqlparse.Call || f.Kind == sqlparse.Do || f.Kind == sqlparse.Unknown
	b.runsProcedure = b.runsProcedure || (mayBeProcedure && !b.begins)
}

// noteSnapshot records what a statement does to the snapshot of its transaction.
func (b *blockEffects) noteSnapshot(f *sqlparse.Facts) {
	ends, begins := f.Traits.Has(sqlparse.Ends), f.Traits.Has(sqlparse.Begins)
	switch {
	case f.Traits.Has(sqlparse.Serializable), ends && (!begins || f.Traits.Has(sqlparse.MultiStatement)):
		b.isolation = sqlparse.ReadCommitted // SET transaction_isolation counts as SERIALIZABLE, whatever its value.
	case begins, f.Isolation != sqlparse.RepeatableRead, f.Traits&(sqlparse.SessionState|sqlparse.MultiStatement) == 0: // SET SESSION CHARACTERISTICS has modes too.
		b.isolation = cmp.Or(f.Isolation, b.isolation)
	}
	b.maySerialize = b.maySerialize || f.Traits.Has(sqlparse.Serializable)
	b.namesRepeatable = b.namesRepeatable || f.Isolation == sqlparse.RepeatableRead
	b.takesSnapshot = !ends && (b.takesSnapshot || IsPlannable(f) || f.Kind == sqlparse.Declare || f.Kind == sqlparse.CopyTo)
}

// NoteParse records a Parse that reaches the server.
func (b *blockEffects) NoteParse(f *sqlparse.Facts) {
	b.takesSnapshot = b.takesSnapshot || IsPlannable(f)
}

// IsPlannable reports whether a statement is SELECT or DML. Even its Parse takes a snapshot.
func IsPlannable(f *sqlparse.Facts) bool {
	switch f.Kind {
	case sqlparse.Select, sqlparse.Insert, sqlparse.Update, sqlparse.Delete, sqlparse.Merge:
		return true
	}
	return false
}

func (b *blockEffects) Begins() bool { return b.begins }
func (b *blockEffects) Ends() bool   { return b.ends }

// LeavesBlock reports whether the batch has ended a transaction block, and has begun none since.
func (b *blockEffects) LeavesBlock() bool { return b.leavesBlock }

// settingEffects describes what a batch does to the session's settings.
type settingEffects struct {
	settings        []sqlparse.Setting // settings lists each SET and RESET.
	inexact         []string           // inexact names those whose results the server must report.
	customNames     []string           // customNames lists the parameters that the batch may have set with set_config or in code.
	mentioned       []string           // mentioned lists the custom parameters that it set for the transaction only.
	returned        []returnedSetting  // returned lists those of the customNames whose values the reply shows.
	named, answered int                // These count the leading calls of returned that have their names, and their values.
	locals          []LocalSetting
	restored        int      // restored counts the leading settings after which the startup values have been restored.
	partlyRestored  int      // partlyRestored is the same for the values that any role may set.
	codeResets      []string // codeResets is sqlparse.SideEffects.Resets for the batch's code and calls of set_config.

	committed, rolledBack bool // These are set by the command tags. A rollback to a savepoint counts.
	changesSettings       bool // See AddSettingChange.
	usesNamedPortal       bool
	onlyChangesSession    bool
	abandonedSetting      bool // abandonedSetting is set if such a statement was bound and not executed.
}

// nameChange is the effect of one PREPARE or DEALLOCATE, which is applied when its command tag arrives.
type nameChange struct {
	name string
	Prepared
}

// AddStatement adds the effects of one statement. d holds the details that its facts do not include,
// and may be nil.
func (e *Effects) AddStatement(f *sqlparse.Facts, d *sqlparse.Details) {
	e.facts = f
	e.statements++
	e.changesSettings = e.changesSettings || ShowsSettingChange(f, d)
	if f.Traits.Has(sqlparse.Writes) && slices.ContainsFunc(f.Tables, func(t sqlparse.Table) bool { return t.Written }) {
		e.lastWrite = f
	}
	e.wrote = e.wrote || f.MayCommit()
	e.mayBeDDL = e.mayBeDDL || f.Kind == sqlparse.DDL || (f.Traits.Has(sqlparse.MultiStatement) && f.MayCommit())
	e.noteEarlyCommit(f)
	if f.Traits.Has(sqlparse.Ends) {
		e.ends, e.modes = true, sqlparse.Modes{}
		e.leavesBlock = true
	}
	if f.Traits.Has(sqlparse.Begins) { // If one query has both, BEGIN comes after the end of the block.
		e.begins, e.modes = true, f.Modes.Within(e.modes)
		e.leavesBlock = false
	}
	e.noteSnapshot(f)
	e.unknown |= f.State
	switch {
	case len(f.ExclusiveDatabases) > 0:
		e.Redefine(sqlparse.Redefinition{Anything: true})
	case f.Kind == sqlparse.DDL && !f.Traits.Has(sqlparse.Redefines):
		// A new column or index invalidates nothing by itself, but may use what its transaction redefines.
		for _, t := range f.Tables {
			e.addDefinitions(sqlparse.Redefinition{Relations: []sqlparse.Table{{Schema: t.Schema, Name: t.Name}}})
		}
	}
	if f.Pin != sqlparse.PinNone {
		e.pin = f.Pin
	}
	if d != nil {
		e.addDetails(f, d)
	}
}

func (e *Effects) addDetails(f *sqlparse.Facts, d *sqlparse.Details) {
	e.checkTags = e.checkTags || f.Traits.Has(sqlparse.Prepares)
	e.releases |= releasedBy(f, d)
	if d.Redefinition != nil {
		e.Redefine(*d.Redefinition)
	}
	if d.Cancels {
		e.signals |= routing.ReachCancel
	}
	if d.Terminates {
		e.signals |= routing.ReachTerminate
	}
	switch f.Kind {
	case sqlparse.Discard:
		e.discards = e.discards || f.Traits.Has(sqlparse.Prepares)
		e.resets = e.resets || e.discards
	case sqlparse.Unknown:
		e.recordUnparsed(d)
	}
	if f.State.Has(sqlparse.StateDynamic) {
		e.AddSideEffects(assumedSideEffects(d))
	}
	if f.State.Has(sqlparse.StateLocalSettings) {
		e.mentioned = append(e.mentioned, d.SideEffects.LocalSettings...)
	}
	if f.Traits.Has(sqlparse.SessionState) {
		e.noteSettings(f, d)
	}
}

// Redefine records DDL that invalidates the catalog snapshot.
func (e *Effects) Redefine(ddl sqlparse.Redefinition) {
	e.changesCatalog = true
	e.addDefinitions(ddl)
}

func (e *Effects) addDefinitions(ddl sqlparse.Redefinition) {
	if e.definitions == nil {
		e.definitions = new(sqlparse.Redefinition)
	}
	e.definitions.Merge(ddl)
}

// releasedBy returns the kinds of session state that a statement may release. It excludes advisory
// locks where it can, because querying them is expensive while other sessions hold many locks.
func releasedBy(f *sqlparse.Facts, d *sqlparse.Details) sqlparse.State {
	switch {
	case !f.Traits.Has(sqlparse.Releases):
		return 0
	case f.Traits.Has(sqlparse.MultiStatement):
		return ^sqlparse.State(0)
	case f.Kind == sqlparse.Close, f.Kind == sqlparse.Unlisten,
		f.Kind == sqlparse.DDL && !d.Unlocks: // CREATE TABLE AS may call functions that unlock.
		return ^sqlparse.StateLocks
	}
	return ^sqlparse.State(0)
}

// assumedSideEffects returns the side effects to assume for SQL that could not be analyzed. It assumes
// every kind of state, except those that are expensive to query or must be queried by name. These are
// included only if words in the SQL suggest them.
func assumedSideEffects(d *sqlparse.Details) sqlparse.SideEffects {
	l := d.SideEffects
	l.State |= sqlparse.StateQueryable
	return l
}

// AddSideEffects records session side effects that the batch may have.
func (e *Effects) AddSideEffects(l sqlparse.SideEffects) {
	e.unknown |= l.State
	e.customNames = append(e.customNames, l.Settings...)
	e.mentioned = append(e.mentioned, l.LocalSettings...)
	e.codeResets = append(e.codeResets, l.Resets...)
	switch {
	case l.State.Has(sqlparse.StateProcess):
		e.pin = sqlparse.PinProcess
	case l.State.Has(sqlparse.StateHidden):
		e.pin = sqlparse.PinSessionSet
	}
}

// noteSettings records the effects of SET, RESET and set_config. If the SQL does not show the resulting
// values, the server is queried later. Setting names that set_config gets as parameters are recorded at
// Bind.
func (e *Effects) noteSettings(f *sqlparse.Facts, d *sqlparse.Details) {
	sets, configures := f.Kind == sqlparse.Set || f.Kind == sqlparse.Reset || f.Traits.Has(sqlparse.MultiStatement), f.Traits.Has(sqlparse.Configures)
	switch {
	case !sets && !configures:
		return
	case d.Unparsed:
		e.AddSideEffects(assumedSideEffects(d))
		return
	}
	e.expectReturned(f, d)
	e.settings = append(e.settings, d.Settings...)
	e.inexact = append(e.inexact, d.Inexact...)
	for _, set := range d.Settings {
		e.resets = e.resets || set.Reset || set.ResetAll
		if set.Local {
			e.mentioned = append(e.mentioned, set.Name)
		}
	}
	if configures {
		e.unknown |= sqlparse.StateNamedSettings
		e.customNames = append(e.customNames, d.SetConfig.Names...)
		e.codeResets = append(e.codeResets, d.SetConfig.Resets...)
	}
	if d.SetConfig.Computed {
		e.pin = sqlparse.PinSessionSet
	}
}

// unparsedEffects holds the possible effects of the queries in a batch that pgherd could not parse. The
// parser has the grammar of one PostgreSQL version, and a query may also be too long for it. The
// command tags show whether such a query changed the catalog.
type unparsedEffects struct {
	sideEffects sqlparse.SideEffects
	ran         bool // ran is set once a statement has completed.
	redefines   bool
}

// recordUnparsed records a query that pgherd could not parse.
func (e *Effects) recordUnparsed(d *sqlparse.Details) {
	if e.unparsed == nil {
		e.unparsed = new(unparsedEffects)
	}
	e.checkTags = true
	e.unparsed.sideEffects.Merge(assumedSideEffects(d))
}

// onCommandComplete records the command tag of a completed statement.
func (u *unparsedEffects) onCommandComplete(tag string) {
	if u == nil {
		return
	}
	u.ran = true
	verb, _, _ := strings.Cut(tag, " ")
	switch verb {
	case "CREATE", "ALTER", "DROP", "IMPORT", "DO":
		u.redefines = true
	}
}

// onError clears the effects if the server reported a syntax error too, because then none of the query
// ran.
func (u *unparsedEffects) onError(e *wire.Error) {
	if u != nil && !u.ran && isSyntaxError(e) {
		*u = unparsedEffects{}
	}
}

// isSyntaxError reports whether e is a syntax error in the client's own query. A syntax error inside a
// function has no position in that query.
func isSyntaxError(e *wire.Error) bool {
	return e.Position > 0 && (e.Routine == "scanner_yyerror" || e.Routine == "base_yyparse")
}
