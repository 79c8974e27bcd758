package livesql

import (
	"fmt"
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

// pattern is a regular expression whose searches stop when the query's context ends.
type pattern struct {
	whole *regexp.Regexp
	cost  int
	// ambiguous is set if PostgreSQL might choose another of several possible matches.
	ambiguous bool

	// inner skips one character and captures the match as group 1. A search that starts in the middle
	// of a string uses it, so that ^ and \b see the preceding character.
	inner *regexp.Regexp
}

// cachedPattern returns the compiled regular expression for text, and compiles it at most once per run.
// A dot also matches a newline.
func (r *run) cachedPattern(text string, flags ...string) *pattern {
	if strings.Trim(first(flags), "ic") != "" {
		panic(unsupported(fmt.Sprintf("the regular expression option %q", first(flags))))
	}
	if strings.HasSuffix(first(flags), "i") {
		text = "(?i)" + text
	}
	if r.patterns[text] == nil {
		r.patterns[text] = r.compilePattern(text)
	}
	return r.patterns[text]
}

func (r *run) compilePattern(text string) *pattern {
	if len(text) <= 2*maxQueryLength {
		text = translatePattern(text)
	}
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
	var prefers preferences
	prefers.collect(tree)
	p.ambiguous = prefers.conflict(tree)
	if !prefers.shortest {
		p.whole.Longest()
		p.inner.Longest()
	}
	return p
}

func patternTooComplex() *wire.Error {
	return wire.NewError(sqlstate.InvalidRegularExpression, "invalid regular expression: regular expression is too complex")
}

// estimateInstructions estimates the number of instructions to which a pattern compiles.
func estimateInstructions(tree *syntax.Regexp) int {
	size := 1 + len(tree.Rune)
	if tree.Op == syntax.OpCharClass { // A class is one instruction, with a table.
		size = 3 + len(tree.Rune)/16
	}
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
	if p.ambiguous {
		panic(unsupported("extracting a match of this regular expression").
			WithHint("use only greedy quantifiers, put longer alternatives first, and repeat only (?:...) groups"))
	}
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

// findAll returns successive matches. Unlike Go, PostgreSQL counts an empty one directly after another.
func (p *pattern) findAll(r *run, text string, maxMatches int) (all [][]int) {
	for from := 0; from <= len(text) && len(all) != maxMatches; {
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
		all = append(all, at)
		checkParts(len(all) * len(at) / 2)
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
