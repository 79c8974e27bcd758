package admin

import (
	"strings"

	"github.com/pgherd/pgherd/internal/lex"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// option is an option that a command accepts in WITH (name = value, ...). An option that takes no value
// is given by its name alone.
type option struct {
	name  string // name is in lower case.
	value string // value describes the expected value for error messages. It is "" if the option takes none.
	set   func(value token) error
}

// options consumes a WITH (...) clause if there is one.
func (a *args) options(known []option) error {
	if !a.try("WITH") {
		return nil
	}
	if err := a.symbol("("); err != nil {
		return err
	}
	for {
		if err := a.option(known); err != nil {
			return err
		}
		if !a.trySymbol(",") {
			return a.symbol(")")
		}
	}
}

func (a *args) option(known []option) error {
	for _, o := range known {
		if !a.tryFold(o.name) {
			continue
		}
		if o.value == "" {
			return o.set(token{})
		}
		if err := a.symbol("="); err != nil {
			return err
		}
		if k := a.peek().kind; k == tokenEnd || k == tokenSymbol {
			a.expected = append(a.expected, o.value)
			return a.fail()
		}
		return o.set(a.next())
	}
	return a.fail()
}

// tryFold is like try for a word that error messages show in lower case.
func (a *args) tryFold(word string) bool {
	if a.peek().is(strings.ToUpper(word)) {
		a.next()
		return true
	}
	a.expected = append(a.expected, word)
	return false
}

func (a *args) trySymbol(symbol string) bool {
	if t := a.peek(); t.kind == tokenSymbol && t.text == symbol {
		a.next()
		return true
	}
	a.expected = append(a.expected, `"`+symbol+`"`)
	return false
}

func (a *args) symbol(symbol string) error {
	if !a.trySymbol(symbol) {
		return a.fail()
	}
	return nil
}

// literal returns the token's value, with the quotes of a string literal removed.
func (t token) literal() string {
	return t.unquoted("'")
}

// unquoted returns the token's text without the given quotes around it, and with doubled quotes as single
// ones. A token that is not quoted in this way is returned as written.
func (t token) unquoted(quote string) string {
	if t.kind != tokenQuoted || !strings.HasPrefix(t.text, quote) {
		return t.text
	}
	return lex.Unquote(t.text)
}

// invalid returns an invalid_parameter_value error at the token's position.
func (t token) invalid(format string, args ...any) *wire.Error {
	e := wire.NewError(sqlstate.InvalidParameterValue, format, args...)
	e.Position = t.position
	return e
}
