package livesql

import (
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Memory is a budget of bytes that several sessions share. It is safe for concurrent use.
type Memory struct {
	limit  int
	parent *Memory
	used   atomic.Int64
}

// NewMemory returns a budget of limit bytes. Reservations also count against parent, which may be nil.
func NewMemory(limit int, parent *Memory) *Memory { return &Memory{limit: limit, parent: parent} }

// add adds size bytes to m and its ancestors. It returns the budget that is then exceeded, if any.
func (m *Memory) add(size int) (exceeded *Memory) {
	for ; m != nil; m = m.parent {
		if m.used.Add(int64(size)) > int64(m.limit) {
			exceeded = m
		}
	}
	return exceeded
}

// Account tracks the bytes that one session has reserved from a Memory. Only one goroutine may use it
// at a time.
type Account struct {
	memory *Memory
	held   int
}

// NewAccount returns an empty account.
func (m *Memory) NewAccount() *Account { return &Account{memory: m} }

// Reserve adds size bytes to the account, or returns a *wire.Error if that would exceed the budget.
func (a *Account) Reserve(size int) error {
	if exceeded := a.memory.add(size); exceeded != nil {
		a.memory.add(-size)
		e := wire.NewError(sqlstate.OutOfMemory, "out of memory: console queries may use at most %d MiB in total", exceeded.limit>>20)
		e.Hint = "reduce the amount of data that the query sorts, groups or joins"
		return e
	}
	a.held += size
	return nil
}

// Release returns size bytes to the budget.
func (a *Account) Release(size int) { a.Set(a.held - size) }

// Set makes the account hold exactly size bytes, even if that exceeds the budget.
func (a *Account) Set(size int) {
	a.memory.add(size - a.held)
	a.held = size
}

// mustReserve is like Reserve, but panics with the error.
func (a *Account) mustReserve(size int) {
	if err := a.Reserve(size); err != nil {
		panic(err)
	}
}

// SizeOf estimates the memory that rows use, in bytes.
func SizeOf(rows [][]any) (size int) {
	for _, row := range rows {
		size += sizeOf(row)
	}
	return size
}
