package sqlparse

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
)

// Parser parses queries and caches their facts in bounded memory. It is safe for concurrent use.
type Parser struct {
	seeds     [2]maphash.Seed
	exact     *exactCache
	shapes    *shapeCache
	templates templates
	states    sync.Pool     // states holds *parseState values.
	bypassed  atomic.Uint64 // bypassed counts the queries that have no usable shape, for tests.
	parsed    atomic.Uint64 // parsed counts the queries passed to PostgreSQL's parser.
}

// parseState is the reusable working state of one Parse call.
type parseState struct {
	scanner      // The scanner is reused for its buffers.
	constantsBuf [32]constant
	throttle     lookupThrottle
}

// key consists of two hashes with random seeds, so that a client cannot construct a collision.
type key struct{ a, b uint64 }

// New returns a parser that caches about entries shapes, preferring those that are used often. The
// cached facts take at most entries times 2 KiB.
func New(entries int) *Parser {
	p := &Parser{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, exact: new(exactCache), shapes: newShapeCache(entries)}
	p.states.New = func() any {
		r := &parseState{scanner: scanner{out: make([]byte, 0, 1024)}}
		r.constants = r.constantsBuf[:0]
		return r
	}
	return p
}

// Parse returns the facts of sql and does not retain sql. It never returns nil: a query that the
// grammar rejects has the kind Unknown and the trait Writes. A cache hit does not allocate.
func (p *Parser) Parse(sql []byte) *Facts { return p.facts(sql, true) }

// Cached is like Parse, but returns nil instead of running PostgreSQL's parser.
func (p *Parser) Cached(sql []byte) *Facts { return p.facts(sql, false) }

func (p *Parser) facts(sql []byte, mayParse bool) *Facts {
	if len(sql) > MaxQueryLength {
		return p.bypass(sql, hintOf(sql))
	}
	r := p.states.Get().(*parseState)
	f := p.lookup(r, sql, mayParse)
	r.in = nil
	p.states.Put(r)
	return f
}

func (p *Parser) lookup(r *parseState, sql []byte, mayParse bool) *Facts {
	if !r.throttle.allow() {
		r.scan(sql)
		return p.factsOfShape(r, mayParse)
	}
	k := p.key(sql)
	known := p.exact.get(k)
	r.throttle.record(known != nil)
	if known != nil {
		return known.facts
	}
	r.scan(sql)
	f := p.factsOfShape(r, mayParse)
	if f != nil {
		p.exact.put(k, f)
	}
	return f
}

// factsOfShape returns the facts of the query that r has scanned, from the shape cache if possible.
func (p *Parser) factsOfShape(r *parseState, mayParse bool) *Facts {
	s := &r.scanner
	switch uncacheable := s.certainty != scanExact || len(s.doBlocks) > 0; { // The shape of a DO block does not determine its ID.
	case s.tooDeep():
		return p.bypass(s.in, s.hint)
	case uncacheable && !mayParse:
		return nil
	case uncacheable:
		p.bypassed.Add(1)
		return p.parse(s)
	}
	k := p.key(s.out)
	if f := p.shapes.get(k); f != nil {
		return f
	}
	if f := readPlain(withoutHint(s.out)); f != nil {
		return p.shapes.put(k, s.identify(f))
	}
	if !mayParse {
		return nil
	}
	return p.shapes.put(k, p.parse(s))
}

func (p *Parser) parse(s *scanner) *Facts {
	p.parsed.Add(1)
	return s.identify(classify(string(s.in)))
}

// Parsed returns the number of queries that were parsed because the cache could not answer. A parse
// takes between a few microseconds and a few milliseconds.
func (p *Parser) Parsed() uint64 { return p.parsed.Load() }

func (p *Parser) key(of []byte) key {
	return key{maphash.Bytes(p.seeds[0], of), maphash.Bytes(p.seeds[1], of)}
}

// OversizedFacts returns the facts of a query that is too large to buffer.
func (p *Parser) OversizedFacts() *Facts { return p.bypass(nil, Hint{}) }

// UnparsedFacts returns the facts of a query that cannot be parsed because it uses another encoding or
// other rules for string constants. Only its hint is read.
func (p *Parser) UnparsedFacts(sql []byte) *Facts { return p.bypass(sql, hintOf(sql)) }

func (p *Parser) bypass(sql []byte, h Hint) *Facts {
	p.bypassed.Add(1)
	f := unknownFacts()
	f.Hint, f.StartsWithoutSnapshot = h, startsWithoutSnapshot(sql)
	f.Concurrent = mayBeConcurrent(sql)
	f.AwaitsLockers = f.Concurrent && slices.Contains([]string{"drop", "alter"}, leadingWord(sql))
	f.ReplacesIndexes = f.Concurrent && replacesIndexes(sql)
	return f
}

// identify gives new facts the hint, the normalized text and the IDs of the scanned query.
func (s *scanner) identify(f *Facts) *Facts {
	f.Hint, f.StartsWithoutSnapshot = s.hint, startsWithoutSnapshot(s.in)
	f.Concurrent = f.Concurrent || (f.Kind == Unknown && mayBeConcurrent(s.in))
	f.ReplacesIndexes = f.Concurrent && replacesIndexes(s.in)
	if s.certainty != scanFailed {
		statements, shown := s.statements(), s.out
		if len(s.doBlocks) > 0 {
			shown = joinStatements(statements, func(st statement) []byte { return st.shown })
		}
		f.shared.normalized = normalize(shown, s.certainty == scanExact)
		f.identify(statements, s.sawAtomic)
	}
	return f
}
