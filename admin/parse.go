package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/text"
	"github.com/pgherd/pgherd/internal/wire"
)

// statement is one parsed command, ready to run.
type statement struct {
	*command
	run   runFunc
	text  string // text is the statement as it is logged.
	value string // value is what the statement sets, as the events record it.
	// query is set for SELECT and COPY, which have no run function until their parameters are bound.
	query *livesql.Query
	copy  *livesql.Copy // copy is set for COPY and formats its rows.
}

// parameters returns the type OIDs of the parameters that Bind must supply.
func (s *statement) parameters() []uint32 {
	if s.query == nil {
		return nil
	}
	return s.query.Params
}

// bound returns the function that executes the statement with the given parameters.
func (s *statement) bound(account *livesql.Account, args []any) runFunc {
	if s.query == nil {
		return s.run
	}
	return func(ctx context.Context, _ func(string)) ([][]any, error) { return s.query.Run(ctx, account, args) }
}

// parser parses the statements that a session accepts: the commands in table, and SELECT and COPY
// unless parseSelect and parseCopy are nil.
type parser struct {
	table       commandTable
	parseSelect func(sql string, declared []uint32) (statement, error)
	parseCopy   func(sql string) (statement, error)
}

// parse splits a query string into statements, and returns none for an empty string. If any statement
// is invalid, it returns only the error. declared has the parameter types that the Parse message
// specified.
func (p parser) parse(sql string, declared []uint32) ([]statement, error) {
	tokenLists, err := scan(sql)
	if err != nil {
		return nil, err
	}
	var statements []statement
	for _, tokens := range tokenLists {
		s, err := p.statement(tokens, declared)
		if err != nil {
			return nil, err
		}
		statements = append(statements, s)
	}
	return statements, nil
}

func (p parser) statement(tokens []token, declared []uint32) (statement, error) {
	first, last := tokens[0].rest, tokens[len(tokens)-1].rest
	switch text := first[:len(first)-len(last)]; {
	case p.parseSelect != nil && isQuery(tokens[0]):
		s, err := p.parseSelect(text, declared)
		return s, shiftPosition(err, tokens[0].position-1)
	case p.parseCopy != nil && tokens[0].is("COPY"):
		s, err := p.parseCopy(text)
		return s, shiftPosition(err, tokens[0].position-1)
	}
	a := &args{tokens: tokens}
	c, err := p.table.find(a)
	if err != nil {
		return statement{}, err
	}
	run, err := c.parse(a)
	if err != nil {
		return statement{}, err
	}
	if a.override != nil {
		c = a.override
	}
	return statement{command: c, run: run, text: cmp.Or(a.logText, joinWords(tokens)), value: a.value}, nil
}

// isQuery reports whether a statement that begins with this token is a query.
func isQuery(first token) bool {
	return first.is("SELECT") || first.is("WITH") || first.is("VALUES") || first.is("TABLE") || first.text == "("
}

// shiftPosition converts an error's position from relative to the statement to relative to the query
// string.
func shiftPosition(err error, offset int) error {
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Position > 0 {
		e.Position += offset
	}
	return err
}

// find consumes the longest sequence of words that names a command.
func (t commandTable) find(a *args) (*command, error) {
	candidates, tokens := t, a.tokens
	for depth := 0; ; depth++ {
		next := candidates.matching(depth, a.peek())
		if len(next) > 0 && !next.misreadsKey(depth, a) {
			candidates = next
			a.next()
			continue
		}
		if i := slices.IndexFunc(candidates, func(c command) bool { return len(c.words) == depth }); i >= 0 {
			return &candidates[i], nil
		}
		a.expected = candidates.wordsAt(depth)
		err := addReadOnlyHint(a.fail(), depth, a.peek())
		return nil, addEquivalentHint(err, tokens)
	}
}

// misreadsKey reports whether the commands have matched only the beginning of a key, as SHOW DATABASES does
// in SHOW databases.app.user. A hidden command may have a dotted name, and reads the rest of it itself.
func (t commandTable) misreadsKey(depth int, a *args) bool {
	return depth > 0 && a.tokens[1].text == "." && !slices.ContainsFunc(t, func(c command) bool { return c.help == "" })
}

// addReadOnlyHint adds a hint to a syntax error if the statement begins with a DML or DDL keyword.
func addReadOnlyHint(err error, depth int, word token) error {
	e, ok := errors.AsType[*wire.Error](err)
	for _, keyword := range []string{"INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "CREATE", "ALTER", "DROP", "GRANT", "REVOKE"} {
		if ok && depth == 0 && word.is(keyword) {
			e.Hint = "the console's tables are read-only views; use commands to change state, which HELP lists"
		}
	}
	return err
}

// equivalentHints says what to do instead of commands that other tools have.
var equivalentHints = map[string]string{
	"SWITCHOVER":  "use PROMOTE NODE n to make a standby the primary",
	"FAILOVER":    "use PROMOTE NODE n to make a standby the primary; EXPLAIN PROMOTE NODE n shows what it would do",
	"ADD NODE":    "add the node to nodes in the configuration file and run RELOAD; with access to its host, RECOVER NODE n then makes it a standby",
	"REMOVE NODE": "delete the node from nodes in the configuration file and run RELOAD",
}

// addEquivalentHint adds a hint to a syntax error if the statement begins with such a command.
func addEquivalentHint(err error, tokens []token) error {
	for words, hint := range equivalentHints {
		ahead := args{tokens: tokens}
		if ahead.tryWords(words) {
			return asSQLError(err).WithHint(hint)
		}
	}
	return err
}

func joinWords(tokens []token) string {
	var words []string
	for _, t := range tokens[:len(tokens)-1] {
		words = append(words, t.text)
	}
	return strings.Join(words, " ")
}

// args is a cursor over the tokens of one statement. It records what would have been valid at the
// current token, for syntax errors.
type args struct {
	tokens            []token // tokens holds the remaining tokens. The last one is a tokenEnd.
	expected          []string
	override          *command // override replaces the matched command if the privilege or columns depend on the arguments.
	logText           string   // logText is logged instead of the statement, unless it is "".
	database          *token   // database is the argument of a command for clients, or nil.
	skipDatabaseCheck bool     // skipDatabaseCheck accepts any database name without looking it up.
	fromMember        bool     // fromMember is set for a MemberCommand and for a job.
	value             string   // value becomes statement.value.
	background        bool     // background is set by the option of that name.
}

func (a *args) peek() token { return a.tokens[0] }

func (a *args) next() token {
	t := a.tokens[0]
	if t.kind != tokenEnd {
		a.tokens, a.expected = a.tokens[1:], nil
	}
	return t
}

// try consumes the keyword if it is the next token, and reports whether it was.
func (a *args) try(word string) bool {
	if a.peek().is(word) {
		a.next()
		return true
	}
	a.expected = append(a.expected, word)
	return false
}

// tryWords consumes several keywords if all of them are next. Syntax errors do not list them.
func (a *args) tryWords(words string) bool {
	ahead := args{tokens: a.tokens}
	for word := range strings.FieldsSeq(words) {
		if !ahead.try(word) {
			return false
		}
	}
	a.tokens, a.expected = ahead.tokens, nil
	return true
}

// number consumes a number. what describes the number in the syntax error.
func (a *args) number(what string) (token, error) {
	if a.peek().kind == tokenNumber {
		return a.next(), nil
	}
	a.expected = append(a.expected, what)
	return token{}, a.fail()
}

// name consumes a word or a double-quoted name, if one is next.
func (a *args) name() (token, bool) {
	k := a.peek().kind
	if k != tokenWord && (k != tokenQuoted || !strings.HasPrefix(a.peek().text, `"`)) {
		return token{}, false
	}
	return a.next(), true
}

// end returns a syntax error if any tokens remain.
func (a *args) end() error {
	if a.peek().kind == tokenEnd {
		return nil
	}
	a.expected = append(a.expected, "end of command")
	return a.fail()
}

// rest consumes and returns the remaining tokens, without the tokenEnd.
func (a *args) rest() []token {
	rest := a.tokens[:len(a.tokens)-1]
	a.tokens = a.tokens[len(a.tokens)-1:]
	return rest
}

// fail returns a syntax error at the current token.
func (a *args) fail() error {
	t := a.peek()
	where := "at end of input"
	if t.text != "" {
		where = `at or near "` + t.text + `"`
	}
	e := wire.NewError(sqlstate.SyntaxError, "syntax error %s: expected %s", where, joinList(a.expected, "or"))
	e.Position = t.position
	if word := text.Nearest(t.text, a.expected); word != "" {
		e.Hint = "did you mean " + word + "?"
	}
	return e
}

// joinList formats a list with a conjunction: "A", "A or B", "A, B or C".
func joinList(words []string, conjunction string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}
