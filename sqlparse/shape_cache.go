package sqlparse

import (
	"math/bits"
	"reflect"
	"sync"
	"sync/atomic"
)

const (
	ways = 8 // ways is the number of slots in a bucket. Their tags fill one cache line.

	// A frequently used shape survives maxUsage times agingPeriod insertions into its bucket. With
	// 20,000 slots, that takes 120,000 new shapes, or seconds of parsing.
	maxUsage    = 3
	agingPeriod = 16

	// maxBucketBytes and maxEntryBytes limit the size of the facts in a bucket and of one shape, so
	// that neither long nor numerous queries can exhaust memory.
	maxBucketBytes = 16 << 10
	maxEntryBytes  = maxBucketBytes / 2
)

// shapeCache is a bounded, set-associative map from shapes to facts. Lookups take no lock.
//
// A hit raises an entry's usage count, a new entry replaces the one with the lowest count, and all
// counts in a bucket decay periodically. Shapes that occur once therefore evict each other rather than
// frequently used ones, and shapes that are no longer used are evicted eventually.
type shapeCache struct {
	mu      sync.Mutex // mu is held while buckets are modified.
	buckets []bucket
	misses  atomic.Uint64 // misses and the buckets' hits are counted for tests.
}

type bucket struct {
	tags    [ways]atomic.Uint64 // tags has key.a of each entry.
	entries [ways]atomic.Pointer[entry]
	hits    atomic.Uint64

	evictions uint64
	_         [ways*8 - 16]byte // Pad the bucket to whole cache lines.
}

type entry struct {
	key   key
	facts *Facts
	size  int // size is in bytes.
	usage atomic.Uint32
}

// newShapeCache returns a cache for about capacity shapes.
func newShapeCache(capacity int) *shapeCache {
	return &shapeCache{buckets: make([]bucket, max(1, capacity/ways))}
}

func (s *shapeCache) bucket(k key) *bucket {
	i, _ := bits.Mul64(k.b, uint64(len(s.buckets)))
	return &s.buckets[i]
}

// get returns the cached facts of a shape, or nil.
func (s *shapeCache) get(k key) *Facts {
	b := s.bucket(k)
	if e := b.find(k); e != nil {
		b.hits.Add(1)
		e.bumpUsage()
		return e.facts
	}
	s.misses.Add(1)
	return nil
}

// put caches f, unless f is too large or another goroutine has already cached the shape. It returns the
// facts to use.
func (s *shapeCache) put(k key, f *Facts) *Facts {
	e := &entry{key: k, facts: f}
	e.size = int(reflect.TypeFor[entry]().Size()) + referencedBytes(reflect.ValueOf(f))
	if e.size > maxEntryBytes {
		return f
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.bucket(k)
	if first := b.find(k); first != nil {
		return first.facts
	}
	b.insert(e)
	return f
}

func (b *bucket) find(k key) *entry {
	for i := range b.tags {
		if b.tags[i].Load() != k.a {
			continue
		}
		if e := b.entries[i].Load(); e != nil && e.key == k {
			return e
		}
	}
	return nil
}

// bumpUsage increments the usage count. Concurrent increments may be lost.
func (e *entry) bumpUsage() {
	if m := e.usage.Load(); m < maxUsage {
		e.usage.Store(m + 1)
	}
}

func (b *bucket) insert(e *entry) {
	free := b.freeSlot()
	for free < 0 || b.size()+e.size > maxBucketBytes {
		b.evict()
		free = b.freeSlot()
	}
	b.tags[free].Store(e.key.a)
	b.entries[free].Store(e)
}

// freeSlot returns the index of an empty slot, or -1.
func (b *bucket) freeSlot() int {
	for i := range b.entries {
		if b.entries[i].Load() == nil {
			return i
		}
	}
	return -1
}

func (b *bucket) size() (sum int) {
	for i := range b.entries {
		if e := b.entries[i].Load(); e != nil {
			sum += e.size
		}
	}
	return sum
}

// evict removes an entry with the lowest usage count. Every agingPeriod evictions, it decrements the
// counts of the others.
func (b *bucket) evict() {
	b.evictions++
	victim, least := 0, uint32(maxUsage+1)
	for i := range ways {
		at := (i + int(b.evictions)) % ways // Rotate the starting slot to break ties.
		if e := b.entries[at].Load(); e != nil && e.usage.Load() < least {
			victim, least = at, e.usage.Load()
		}
	}
	b.entries[victim].Store(nil)
	if b.evictions%agingPeriod == 0 {
		b.age()
	}
}

func (b *bucket) age() {
	for i := range b.entries {
		if e := b.entries[i].Load(); e != nil && e.usage.Load() > 0 {
			e.usage.Store(e.usage.Load() - 1)
		}
	}
}

// referencedBytes returns the size of the memory that v refers to, excluding v itself. It uses
// reflection so that it covers any fields added to Facts.
func referencedBytes(v reflect.Value) (sum int) {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Pointer:
		if !v.IsNil() {
			sum = int(v.Type().Elem().Size()) + referencedBytes(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			sum += int(v.Type().Elem().Size()) + referencedBytes(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			sum += referencedBytes(v.Field(i))
		}
	}
	return sum
}
