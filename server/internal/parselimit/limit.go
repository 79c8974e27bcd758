// Package parselimit limits how much SQL is analyzed at the same time, because a parse tree takes about a hundred times
// the memory of its text. Statements queue by their size, so a short one never waits for a long one.
package parselimit

import (
	"context"
	"runtime"

	"github.com/pgherd/pgherd/sqlparse"
)

// Parser is the part of sqlparse.Parser that a Limiter uses.
type Parser interface {
	Cached(sql []byte) *sqlparse.Facts
	Parse(sql []byte) *sqlparse.Facts
}

// Limiter is safe for concurrent use.
type Limiter struct {
	parser  Parser
	classes []sizeClass
}

// sizeClass is for the statements of up to maxSize bytes. Its channels hold an element for each one in progress. A lookup
// in the cache needs a twentieth of the memory of a parse, and does not wait for parses.
type sizeClass struct {
	maxSize         int
	lookups, parses chan struct{}
}

// New returns a Limiter that parses at most 1.5 MiB at a time.
func New(parser Parser) *Limiter {
	class := func(maxSize, parses int) sizeClass {
		return sizeClass{maxSize, make(chan struct{}, min(runtime.GOMAXPROCS(0), 4*parses)), make(chan struct{}, parses)}
	}
	return &Limiter{parser, []sizeClass{class(2<<10, 64), class(16<<10, 8), class(128<<10, 2),
		class(sqlparse.MaxQueryLength, 1)}}
}

// Parse returns the facts of a statement, or nil if ctx ends while the statement waits for its turn.
func (l *Limiter) Parse(ctx context.Context, sql []byte) *sqlparse.Facts {
	inTurn := func(slots chan struct{}, analyze func([]byte) *sqlparse.Facts) *sqlparse.Facts {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			return analyze(sql)
		case <-ctx.Done():
			return nil
		}
	}
	for _, c := range l.classes {
		if len(sql) > c.maxSize {
			continue
		}
		if f := inTurn(c.lookups, l.parser.Cached); f != nil {
			return f
		}
		return inTurn(c.parses, l.parser.Parse)
	}
	return l.parser.Parse(sql) // It builds no tree for a statement of this size.
}
