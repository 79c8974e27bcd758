package server

import (
	"fmt"
	"testing"
)

// TestParsingYields checks that a client with many uncached queries does not block the event loop while
// they are parsed, whether they arrive in many batches or in one.
func TestParsingYields(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	const texts = 200
	var queries, parses []byte
	for i := range texts {
		queries = append(queries, mQuery(fmt.Sprint("with w as (select) select 1 as a", i))...)
		parses = append(parses, mParse("", fmt.Sprint("with w as (select) select 1 as b", i))...)
	}
	for _, part := range []struct {
		send    []byte
		answers int
	}{{queries, texts}, {concat(parses, mSync()), 1}} {
		all, most := r.countParses(func() {
			c.send(part.send)
			c.replies(part.answers)
		})
		if all != texts || most > parsesPerYield {
			t.Errorf("%d batches: %d queries were parsed, up to %d without yielding", part.answers, all, most)
		}
	}
}

// countParses returns how many queries the only event loop parsed during f, and the largest number that
// it parsed without yielding.
func (r *rig) countParses(f func()) (all, most uint64) {
	loop, parser := r.server.workers[0].loop, r.server.parser
	begun, done := make(chan struct{}), make(chan struct{})
	var last uint64
	var sample func()
	sample = func() {
		now := parser.Parsed()
		all, most, last = all+now-last, max(most, now-last), now
		select {
		case done <- struct{}{}:
		default:
			loop.Post(sample)
		}
	}
	loop.Post(func() {
		last = parser.Parsed()
		close(begun)
		sample()
	})
	<-begun
	f()
	<-done
	return all, most
}
