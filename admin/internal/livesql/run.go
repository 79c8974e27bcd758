package livesql

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	maxValue = 16 << 20  // maxValue limits the bytes of one value, including intermediate values.
	maxRows  = 1_000_000 // maxRows limits the rows of one result.
	maxSize  = 64 << 20  // maxSize limits the bytes of one result.

	// maxParsed limits the length of a string that is parsed into parts, such as JSON, an array or a
	// format. The parts can take fifty times the size of the string.
	maxParsed = 1 << 20

	// largeValue is the size from which a value is charged to the account while an expression is
	// evaluated.
	largeValue = 1 << 10
)

// run is one execution of a query. Its cells hold the values that expressions read: the current row of
// each relation, and the results of aggregates and window functions.
type run struct {
	*Query
	ctx           context.Context
	args          []any
	now           time.Time
	cells         []any
	cache         map[*plan]*rowSet // cache holds the relations that do not depend on an outer row.
	patterns      map[string]*pattern
	account       *Account
	steps         int
	retainedBytes int // retainedBytes is the memory charged for the relations that are being read.
}

// Run executes the query and returns its rows. SizeOf(rows) stays charged to the account until the
// caller releases it. Run fails if the account's budget is exhausted, and returns the cause of ctx if
// ctx ends.
func (q *Query) Run(ctx context.Context, account *Account, args []any) (rows [][]any, err error) {
	if q.plan == nil {
		return nil, nil
	}
	r := &run{Query: q, ctx: ctx, args: args, now: time.Now(), cells: make([]any, q.cells), cache: map[*plan]*rowSet{},
		patterns: map[string]*pattern{}, account: account}
	before := account.held
	defer func() { account.Set(before + SizeOf(rows)) }()
	defer recoverError(&err)
	return r.readRows(q.plan).all, nil
}

// step must be called for each row and each function call. It periodically checks whether the query's
// context has ended.
func (r *run) step() {
	r.steps++
	if r.steps%1024 == 0 {
		r.checkContext()
	}
}

func (r *run) checkContext() {
	if r.ctx.Err() != nil {
		panic(aborted{context.Cause(r.ctx)})
	}
}

// withEarlyExit calls f, which may call stop to return immediately from any depth.
func withEarlyExit(f func(stop func())) {
	ended := errors.New("enough")
	defer func() {
		if why := recover(); why != nil && why != ended {
			panic(why)
		}
	}()
	f(func() { panic(ended) })
}

// retainRow charges the account for a row that stays in memory until its relation is no longer needed.
func (r *run) retainRow(row []any) []any {
	size := sizeOf(row)
	r.charge(size)
	r.retainedBytes += size
	return row
}

// retainForRun charges the account for bytes that stay in memory until the query ends.
func (r *run) retainForRun(size int) { r.charge(size) }

// charge reserves size bytes. Processing a large value is slow, so for such a value it also checks the
// context.
func (r *run) charge(size int) {
	if size >= largeValue {
		r.checkContext()
	}
	r.account.mustReserve(size)
}

// plan is a compiled relation: a table or a query.
type plan struct {
	columns     []Column
	untypedNull []bool // untypedNull reports for each column whether it is the constant NULL, which has no type of its own.
	outer       []int  // outer lists the cells of enclosing queries on which the relation depends.
	read        func(r *run) *rowSet
}

// readRows reads a relation. The caller must finish with the rows before it reads another relation.
func (r *run) readRows(p *plan) (rows *rowSet) {
	r.withRows(p, func(s *rowSet) { rows = s })
	return rows
}

// withRows reads a relation and calls f with its rows. A relation that does not depend on an outer row
// is read only once.
func (r *run) withRows(p *plan, f func(*rowSet)) {
	rows := r.cache[p]
	if rows == nil {
		before := r.retainedBytes
		rows = p.read(r)
		size := r.retainedBytes - before
		r.retainedBytes = before
		if len(p.outer) > 0 {
			defer r.account.Release(size)
		} else {
			r.cache[p] = rows
		}
	}
	f(rows)
}

// rowSet holds the materialized rows of a relation.
type rowSet struct {
	all     [][]any
	next    func() [][]any // next produces more rows, for WITH RECURSIVE.
	indexes map[string]map[string][][]any
}

func (s *rowSet) each(yield func([]any) bool) {
	for i := 0; i < len(s.all) || s.fetchMore(); i++ {
		if !yield(s.all[i]) {
			return
		}
	}
}

func (s *rowSet) fetchMore() bool {
	if s.next == nil {
		return false
	}
	rows := s.next()
	s.all = append(s.all, rows...)
	return len(rows) > 0
}

// lookup returns the rows that have the given values in the given columns. The first call builds a hash
// index, so that a join of two large relations does not compare every pair of rows.
func (s *rowSet) lookup(r *run, columns []int, values []any) [][]any {
	name := fmt.Sprint(columns)
	if s.indexes[name] == nil {
		index := map[string][][]any{}
		for row := range s.each {
			key := keyOf(mapSlice(columns, func(c int) any { return row[c] }))
			r.retainForRun(sizeOf(key))
			index[key] = append(index[key], row)
		}
		if s.indexes == nil {
			s.indexes = map[string]map[string][][]any{}
		}
		s.indexes[name] = index
	}
	return s.indexes[name][keyOf(values)]
}
