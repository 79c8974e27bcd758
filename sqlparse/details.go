package sqlparse

import (
	"strings"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// Details has the names and values in a query. They are not part of Facts, because queries of the same
// shape can differ in them.
type Details struct {
	Settings []Setting // Settings has every SET and RESET in the query.
	// InnerResets has the resets among them that another statement follows.
	InnerResets []InnerReset
	// Trackable is set if the query has only SET and RESET, and Settings has their exact values.
	Trackable bool
	// Inexact has the names of the Settings whose resulting values only the server knows.
	Inexact             []string
	SetConfig           SetConfigCalls
	PrepareCommands     []PrepareCommand
	SideEffects         SideEffects // SideEffects comes from a keyword scan.
	Unlocks             bool        // Unlocks is set if the query may release advisory locks.
	Defines             bool        // Defines is set for dynamic SQL, such as DO, that may create or alter an object.
	Cancels, Terminates bool        // These are set if the keyword scan found pg_cancel_backend or pg_terminate_backend.
	Unparsed            bool        // Unparsed is set if parsing failed, so that only the keyword scan was done.

	// EarlyExecutes has the names that a query with the trait Prepares executes before it prepares or deallocates them.
	EarlyExecutes []string

	Redefinition *Redefinition // Redefinition is nil unless Defines is set or the query has the trait Redefines.
}

// InnerReset locates a RESET, or a SET with the same effect, in a query of several statements.
type InnerReset struct {
	Setting   int // Setting is its index in Details.Settings.
	Statement int // Statement is its index among the query's statements.
	End       int // End is the byte offset after its semicolon.
}

// SetConfigCalls lists the parameters that a query's calls of set_config name in their first argument.
type SetConfigCalls struct {
	Names        []string          // Names has the names that are constants, as written.
	ParamNumbers []int             // ParamNumbers has the query parameters that hold a name; $1 is 1.
	Computed     bool              // Computed is set if some names are expressions that only the backend can evaluate.
	Resets       []string          // Resets has the lower-case names among Names whose value is the keyword NULL.
	Returned     []ReturnedSetting // Returned has the calls whose result the client gets as it is.
}

// ReturnedSetting locates a call of set_config for the session in a SELECT that has nothing but such calls. Its column
// in the only row is the parameter's new value.
type ReturnedSetting struct {
	Name        string // Name is "" if a query parameter holds the name.
	ParamNumber int
	Statement   int // Statement is the index of the SELECT among the query's statements.
	Column      int
	Follows     int // Follows is the number of Details.Settings before it.
}

// PrepareCommand is one PREPARE or DEALLOCATE of a named statement. DEALLOCATE ALL and DISCARD are not
// included.
type PrepareCommand struct {
	Name  string
	Text  string // Text is the SQL of the PREPARE command, or "" for DEALLOCATE.
	Inner *Facts // Inner has the facts of the statement being prepared.
}

// maxCachedDetailsLength is the length in bytes of the longest query whose Details are cached.
const maxCachedDetailsLength = 1 << 10

// Details returns the details of sql, whose facts are f, or nil if f.HasDetails is false. The result is
// shared and must not be modified.
func (p *Parser) Details(f *Facts, sql []byte) *Details {
	if !f.HasDetails() {
		return nil
	}
	known := p.exact.find(p.key(sql))
	if known == nil || len(sql) > maxCachedDetailsLength {
		return f.details(string(sql))
	}
	d := known.details.Load()
	if d == nil {
		d = f.details(string(sql))
		known.details.Store(d)
	}
	return d
}

// HasDetails reports whether the names and values in the query matter in addition to its facts.
func (f *Facts) HasDetails() bool {
	return f.Kind == Unknown || f.Traits&(SessionState|Prepares|Redefines|Releases) != 0 || f.State.Has(StateDynamic|StateLocalSettings)
}

func (f *Facts) details(sql string) *Details {
	d := &Details{Unlocks: f.Traits.Has(Releases) && strings.Contains(strings.ToLower(sql), "unlock")}
	if f.needsParseTree() {
		d.read(sql, f.Traits)
	}
	if d.Unparsed || f.Kind == Unknown || f.Traits.Has(Redefines) || f.State.Has(StateDynamic|StateLocalSettings) {
		d.SideEffects = SideEffectsOf(sql, func(word string) {
			d.Defines = d.Defines || (f.State.Has(StateDynamic) && (word == "create" || word == "alter"))
			d.Cancels = d.Cancels || word == "pg_cancel_backend"
			d.Terminates = d.Terminates || word == "pg_terminate_backend"
		})
		if d.SideEffects.State.Has(StateLasting) {
			d.SideEffects.State &^= StateLasting &^ SideEffectsWithoutData(sql, nil).State
		}
		d.SideEffects.State |= stateOfBlocks(sql)
	}
	if d.Defines || f.Traits.Has(Redefines) {
		d.Redefinition = &Redefinition{Effects: d.SideEffects}
		d.Redefinition.Merge(redefinitionOf(sql))
	}
	return d
}

// needsParseTree reports whether the query may name settings or prepared statements, which must be read
// from its parse tree.
func (f *Facts) needsParseTree() bool {
	sets := f.Kind == Set || f.Kind == Reset || f.Traits&(MultiStatement|Configures) != 0
	return f.Traits.Has(Prepares) || (sets && (f.Traits.Has(SessionState) || f.State.Has(StateLocalSettings)))
}

// read parses sql and collects its SET, RESET, PREPARE and DEALLOCATE statements. With the trait Configures,
// it also collects the calls of set_config.
func (d *Details) read(sql string, traits Traits) {
	tree, err := parseChecked(sql)
	d.Unparsed = err != nil || !utf8.ValidString(sql)
	if d.Unparsed {
		return
	}
	d.Trackable = len(tree.Stmts) > 0
	if traits.Has(Prepares) {
		d.EarlyExecutes = earlyExecutes(tree.Stmts)
	}
	for i, s := range tree.Stmts {
		if n := s.Stmt.GetVariableSetStmt(); n != nil {
			d.addSetting(n)
			if isReset(n) && i+1 < len(tree.Stmts) {
				d.InnerResets = append(d.InnerResets, InnerReset{len(d.Settings) - 1, i, int(tree.Stmts[i+1].StmtLocation)})
			}
		} else {
			d.Trackable = false
		}
		if n := s.Stmt.GetSelectStmt(); selectsOnly(n, setsGivenValue) {
			d.addReturned(i, n)
		}
		if n := s.Stmt.GetPrepareStmt(); n != nil {
			text, inner := textOf(s, sql), mergeStmtFacts([]stmtFacts{classifyStmt(n.Query)})
			inner.identify(preparedStatement(text), false)
			d.PrepareCommands = append(d.PrepareCommands, PrepareCommand{n.Name, text, inner})
		}
		if n := s.Stmt.GetDeallocateStmt(); n.GetName() != "" {
			d.PrepareCommands = append(d.PrepareCommands, PrepareCommand{Name: n.Name})
		}
	}
	if traits.Has(Configures) {
		eachMessage(tree.ProtoReflect(), func(part any) {
			if call, ok := part.(*pg.FuncCall); ok {
				d.SetConfig.add(call)
			}
		})
	}
}

// earlyExecutes returns the names that are executed while they still mean what they did before the query.
func earlyExecutes(stmts []*pg.RawStmt) (names []string) {
	changed := map[string]bool{}
	for _, s := range stmts {
		switch n := s.Stmt.GetNode().(type) {
		case *pg.Node_PrepareStmt:
			changed[n.PrepareStmt.Name] = true
		case *pg.Node_DeallocateStmt:
			if n.DeallocateStmt.Name == "" { // DEALLOCATE ALL
				return names
			}
			changed[n.DeallocateStmt.Name] = true
		default:
			name := classifyStmt(s.Stmt).executes
			if name != "" && !changed[name] {
				names = append(names, name)
			}
		}
	}
	return names
}

func isReset(n *pg.VariableSetStmt) bool {
	return setKind(n) == Reset || n.Kind == pg.VariableSetKind_VAR_SET_DEFAULT
}

func (d *Details) addSetting(n *pg.VariableSetStmt) {
	if strings.EqualFold(n.Name, "session characteristics") {
		d.Settings = append(d.Settings, sessionCharacteristics(n)...)
		return
	}
	set, exact := parseSetting(n)
	d.Settings = append(d.Settings, set)
	if !exact {
		d.Trackable = false
		d.Inexact = append(d.Inexact, set.Name)
	}
}

func (d *Details) addReturned(statement int, n *pg.SelectStmt) {
	for column, target := range n.TargetList {
		_, arguments := builtInCall(target.GetResTarget().GetVal())
		name := withoutCasts(arguments[0])
		d.SetConfig.Returned = append(d.SetConfig.Returned, ReturnedSetting{Name: name.GetAConst().GetSval().GetSval(),
			ParamNumber: int(name.GetParamRef().GetNumber()), Statement: statement, Column: column, Follows: len(d.Settings)})
	}
}

// textOf returns the SQL of one statement. A StmtLen of 0 means the rest of the string.
func textOf(s *pg.RawStmt, sql string) string {
	text := sql[s.StmtLocation:]
	if s.StmtLen > 0 {
		text = text[:s.StmtLen]
	}
	return strings.TrimSpace(text)
}

// add records the parameter that call names, if it is a call of set_config.
func (c *SetConfigCalls) add(call *pg.FuncCall) {
	if name, builtIn := functionName(call); !builtIn || name != "set_config" || len(call.Args) == 0 {
		return
	}
	switch arg := withoutCasts(call.Args[0]); {
	case arg.GetAConst() != nil: // The call fails unless that is a string.
		name := arg.GetAConst().GetSval().GetSval()
		c.Names = append(c.Names, name)
		if len(call.Args) == 3 && withoutCasts(call.Args[1]).GetAConst().GetIsnull() {
			c.Resets = append(c.Resets, ParameterName(name))
		}
	case arg.GetParamRef().GetNumber() > 0:
		c.ParamNumbers = append(c.ParamNumbers, int(arg.GetParamRef().Number))
	default:
		c.Computed = true
	}
}
