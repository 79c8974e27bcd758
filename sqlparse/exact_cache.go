package sqlparse

import (
	"reflect"
	"sync/atomic"
)

// exactCache caches the facts of queries that repeat byte for byte, mostly prepared statements. A hit
// avoids scanning the query, which takes about 20 times as long for a statement of an ORM (BenchmarkHit).
type exactCache struct{ repeatCache[exactEntry] }

type exactEntry struct {
	facts   *Facts
	details atomic.Pointer[Details] // details is nil until Parser.Details computes it.
}

func (c *exactCache) put(k key, f *Facts) {
	if c.missedTwice(k) && referencedBytes(reflect.ValueOf(f)) <= maxEntryBytes {
		c.store(k, &exactEntry{facts: f})
	}
}

// lookupThrottle limits exactCache lookups to one query in throttledInterval while the hit rate is low,
// as when every query has different constants. A miss in a table larger than the processor's L1 cache
// costs as much as half a scan.
type lookupThrottle struct {
	throttled     bool
	counter       uint8 // counter counts queries and wraps around.
	lookups, hits uint16
}

const (
	throttledInterval  = 16
	throttleSampleSize = 256
	minSampleHits      = throttleSampleSize / 8
)

func (t *lookupThrottle) allow() bool {
	t.counter++
	return !t.throttled || t.counter%throttledInterval == 0
}

// record counts the result of a lookup, and updates throttled after each full sample.
func (t *lookupThrottle) record(found bool) {
	t.lookups++
	if found {
		t.hits++
	}
	if t.lookups == throttleSampleSize {
		t.throttled = t.hits < minSampleHits
		t.lookups, t.hits = 0, 0
	}
}
