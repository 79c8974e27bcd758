package livesql

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	// maxPatternCost limits a pattern's instruction count multiplied by its number of groups. The
	// memory that a match needs is proportional to this product.
	maxPatternCost = 100_000

	// quickMatch is the product of text length and cost up to which a search need not be interruptible.
	quickMatch = 1 << 20
)

// pattern is a regular expression whose searches stop when the query's context ends. Go's syntax
// matches PostgreSQL's, except that it lacks back references and lookaround.
type pattern struct {
	whole *regexp.Regexp
	cost  int

	// inner skips one character and captures the match as group 1. A search that starts in the middle
	// of a string uses it, so that ^ and \b see the preceding character.
	inner *regexp.Regexp
}

// cachedPattern returns the compiled regular expression for text, and compiles it at most once per run.
// A dot also matches a newline.
func (r *run) cachedPattern(text string, flags ...string) *pattern {
	if strings.Contains(first(flags), "i") {
		text = "(?i)" + text
	}
	if r.patterns[text] == nil {
		r.patterns[text] = r.compilePattern(text)
	}
	return r.patterns[text]
}

func (r *run) compilePattern(text string) *pattern {
	if len(text) > 2*maxQueryLength {
		panic(patternTooComplex())
	}
	tree, err := syntax.Parse("(?s)"+text, syntax.Perl)
	if err != nil {
		panic(wire.NewError(sqlstate.InvalidRegularExpression, "invalid regular expression: %s", err))
	}
	size := estimateInstructions(tree)
	p := &pattern{cost: size * (1 + tree.MaxCap())}
	if p.cost > maxPatternCost {
		panic(patternTooComplex())
	}
	r.retainForRun(largeValue + 128*size + 16*p.cost)
	if p.whole, err = regexp.Compile("(?s)" + text); err == nil {
		p.inner, err = regexp.Compile("(?s).(" + tree.String() + ")")
	}
	if err != nil {
		panic(patternTooComplex())
	}
	return p
}

func patternTooComplex() *wire.Error {
	return wire.NewError(sqlstate.InvalidRegularExpression, "invalid regular expression: regular expression is too complex")
}

// estimateInstructions estimates the number of instructions to which a pattern compiles.
func estimateInstructions(tree *syntax.Regexp) int {
	size := 1 + len(tree.Rune)
	for _, sub := range tree.Sub {
		size += estimateInstructions(sub)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(tree.Min, tree.Max, 1)
	}
	return size
}

func (p *pattern) matches(r *run, text string) bool {
	if p.isQuick(r, text) {
		return p.whole.MatchString(text)
	}
	return p.whole.MatchReader(&interruptibleReader{r, strings.NewReader(text)})
}

// isQuick reports whether a search of text is short enough to run without interruption. For all but the
// shortest searches, it first checks the query's context.
func (p *pattern) isQuick(r *run, text string) bool {
	work := len(text) * p.cost
	if work > quickMatch/64 {
		r.checkContext()
	}
	return work <= quickMatch
}

// find returns the offsets of the first match at or after from, and of its groups.
func (p *pattern) find(r *run, text string, from int) (at []int) {
	expression := p.whole
	if from > 0 {
		_, width := utf8.DecodeLastRuneInString(text[:from])
		expression, from = p.inner, from-width
	}
	if rest := text[from:]; p.isQuick(r, rest) {
		at = expression.FindStringSubmatchIndex(rest)
	} else {
		at = expression.FindReaderSubmatchIndex(&interruptibleReader{r, strings.NewReader(rest)})
	}
	if at != nil && expression == p.inner {
		at = at[2:]
	}
	for i := range at {
		if at[i] >= 0 {
			at[i] += from
		}
	}
	return at
}

// findAll is like regexp's FindAllStringSubmatchIndex, but limits the size of the result.
func (p *pattern) findAll(r *run, text string, maxMatches int) (all [][]int) {
	for from, end := 0, -1; from <= len(text) && len(all) != maxMatches; {
		r.step()
		at := p.find(r, text, from)
		if at == nil {
			break
		}
		from = at[1]
		if at[0] == at[1] {
			_, width := utf8.DecodeRuneInString(text[from:])
			from += max(width, 1)
		}
		if at[1] != end { // An empty match directly after another match does not count.
			all = append(all, at)
			checkParts(len(all) * len(at) / 2)
		}
		end = at[1]
	}
	return all
}

// interruptibleReader calls run.step for each character that a search reads, so that the search can be
// cancelled.
type interruptibleReader struct {
	run *run
	*strings.Reader
}

func (r *interruptibleReader) ReadRune() (rune, int, error) {
	r.run.step()
	return r.Reader.ReadRune()
}
