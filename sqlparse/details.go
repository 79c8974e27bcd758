package sqlparse

import (
	"strings"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// Details are what a text says beyond its Facts: names and values, which texts of one shape need
// not share.
type Details struct {
	Settings            []Setting // each SET and RESET, whatever stands beside them
	Followed            bool      // nothing does, and the server sets the values that stand here
	Configured          Configured
	Namings             []Naming
	Leavings            Leavings // by its words
	Unlocks             bool     // advisory locks may be given back
	Defines             bool     // it is dynamic SQL, such as DO, that may create or alter an object
	Cancels, Terminates bool     // its words include pg_cancel_backend, pg_terminate_backend
	Unread              bool     // nothing but its words was read: the grammar could not be asked
}

// Configured is what the calls of set_config in a text set, and the parameters that
// they name by way of their first argument.
type Configured struct {
	Names    []string // constant, as they stand
	Numbers  []int    // of the text's own parameters ($1 is 1) that hold a name
	Computed bool     // some names are known to the server only
}

// Naming is one PREPARE or DEALLOCATE of a name; DEALLOCATE ALL and DISCARD are none.
type Naming struct {
	Name  string
	Text  string // of PREPARE alone; "" for DEALLOCATE
	Inner *Facts // of the statement that PREPARE keeps
}

// maxKept is the longest text, in bytes, whose Details are remembered.
const maxKept = 1 << 10

// Details reads what f, the facts of sql, leaves open; nil when that is nothing. They are shared,
// and not to be changed.
func (p *Parser) Details(f *Facts, sql []byte) *Details {
	if !f.Open() {
		return nil
	}
	known := p.texts.find(p.key(sql))
	if known == nil || len(sql) > maxKept {
		return f.details(string(sql))
	}
	d := known.details.Load()
	if d == nil {
		d = f.details(string(sql))
		known.details.Store(d)
	}
	return d
}

// Open says whether names and values in the text matter, too.
func (f *Facts) Open() bool {
	return f.Kind == Unknown || f.Traits&(SessionState|Prepares|Redefines|Releases) != 0 || f.State.Has(StateDynamic|StateMentioned)
}

func (f *Facts) details(sql string) *Details {
	d := &Details{Unlocks: f.Traits.Has(Releases) && strings.Contains(strings.ToLower(sql), "unlock")}
	if f.names() {
		d.read(sql, f.Traits.Has(Configures))
	}
	if d.Unread || f.Kind == Unknown || f.Traits.Has(Redefines) || f.State.Has(StateDynamic|StateMentioned) {
		d.Leavings = LeavingsOf(sql, func(word string) {
			d.Defines = d.Defines || f.State.Has(StateDynamic) && (word == "create" || word == "alter")
			d.Cancels = d.Cancels || word == "pg_cancel_backend"
			d.Terminates = d.Terminates || word == "pg_terminate_backend"
		})
		if sharesVariables(sql) {
			d.Leavings.State |= StateProcess
		}
	}
	return d
}

// names says whether settings or prepared statements may be named in the text.
func (f *Facts) names() bool {
	sets := f.Kind == Set || f.Kind == Reset || f.Traits&(MultiStatement|Configures) != 0
	return f.Traits.Has(Prepares) || sets && (f.Traits.Has(SessionState) || f.State.Has(StateMentioned))
}

// read takes the statements one by one, and with configures what they call.
func (d *Details) read(sql string, configures bool) {
	tree, err := parseAny(sql)
	if d.Unread = err != nil || !utf8.ValidString(sql); d.Unread {
		return
	}
	d.Followed = len(tree.Stmts) > 0
	for _, s := range tree.Stmts {
		followed := false
		if n := s.Stmt.GetVariableSetStmt(); n != nil {
			var one Setting
			one, followed = setting(n)
			d.Settings = append(d.Settings, one)
		}
		d.Followed = d.Followed && followed
		if n := s.Stmt.GetPrepareStmt(); n != nil {
			d.Namings = append(d.Namings, Naming{n.Name, textOf(s, sql), sum([]verdict{judge(n.Query)})})
		}
		if n := s.Stmt.GetDeallocateStmt(); n.GetName() != "" {
			d.Namings = append(d.Namings, Naming{Name: n.Name})
		}
	}
	if configures {
		eachMessage(tree.ProtoReflect(), func(part any) {
			if call, ok := part.(*pg.FuncCall); ok {
				d.Configured.add(call)
			}
		})
	}
}

// textOf cuts one statement out; length 0 is the rest.
func textOf(s *pg.RawStmt, sql string) string {
	text := sql[s.StmtLocation:]
	if s.StmtLen > 0 {
		text = text[:s.StmtLen]
	}
	return strings.TrimSpace(text)
}

// add looks for a name of set_config's in a call.
func (c *Configured) add(call *pg.FuncCall) {
	if name, builtIn := functionName(call); !builtIn || name != "set_config" || len(call.Args) == 0 {
		return
	}
	switch arg := withoutCasts(call.Args[0]); {
	case arg.GetAConst().GetSval() != nil:
		c.Names = append(c.Names, arg.GetAConst().GetSval().Sval)
	case arg.GetParamRef().GetNumber() > 0:
		c.Numbers = append(c.Numbers, int(arg.GetParamRef().Number))
	default:
		c.Computed = true
	}
}
