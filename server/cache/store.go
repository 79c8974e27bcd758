package cache

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/cache/depends"
)

// Scope is everything about a session that can change the answer to a statement.
type Scope struct {
	Database, User, ServerUser string
	// Settings has the session's own settings, which include its role. Base has the defaults that it got
	// at login, and Reported the parameters that the client has been told.
	Settings, Base, Reported pool.Settings
}

// key identifies an answer. Keys are compared in full, never by a hash.
type key struct {
	scope   Scope
	request string
}

// answer is what a node has answered to one request. Only its atomic fields change once it is stored.
type answer struct {
	messages []byte          // messages has the server's messages, without ReadyForQuery.
	analysis *depends.Result // analysis lists the tables.
	usage    *usage
	cost     atomic.Int64 // cost is the shortest time that a node has taken for the request.

	visible  cluster.LSN   // visible is a position up to which the query saw every commit.
	answered time.Time     // answered is when the query had ended.
	until    atomic.Uint64 // until is the primary's position after answered, or 0 while that is not known.
	used     atomic.Bool   // used is set if the answer was looked up since eviction last passed it.
}

func (a *answer) leastCost() time.Duration { return time.Duration(a.cost.Load()) }

// entry holds the last answer for a key.
type entry struct {
	answer *answer
	size   int64
}

// entryOverhead is the memory of an entry, its answer and its map slot, without the key and the messages.
const entryOverhead = 512

// store keeps entries within a limit of memory, which includes the answers that are still arriving.
type store struct {
	limit int64

	mu       sync.RWMutex // mu guards the following fields.
	entries  map[key]entry
	stored   int64 // stored is the sum of the entries' sizes.
	reserved int64 // reserved counts the bytes of the answers that are arriving.
}

// maxAnswer returns the size of the largest answer. Each hit copies its answer into the client's buffer.
func (s *store) maxAnswer() int { return int(min(s.limit/8, 1<<20)) }

// find returns the answer to a request, or nil.
func (s *store) find(scope *Scope, request []byte) *answer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.entries[key{*scope, string(request)}].answer
}

// release returns reserved bytes.
func (s *store) release(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved -= int64(n)
}

// reserve makes room for n bytes of an answer that is arriving, and reports whether it could.
func (s *store) reserve(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved+int64(n) > s.limit/2 { // Slow clients must not push out all entries.
		return false
	}
	s.reserved += int64(n)
	s.evict()
	return true
}

// put replaces the answer of a key.
func (s *store) put(k key, a *answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry{a, int64(entryOverhead + len(k.request) + k.scope.Settings.Size() + cap(a.messages))}
	s.stored -= s.entries[k].size
	if s.entries == nil {
		s.entries = map[key]entry{}
	}
	s.entries[k] = e
	s.stored += e.size
	s.evict()
}

// maxSpared limits how many used entries one eviction passes over, because it runs on an event loop.
const maxSpared = 32

// evict removes entries until the store is within its limit. It spares an entry once after each use. Each
// pass over a map starts at a random place.
func (s *store) evict() {
	for spared := 0; s.stored+s.reserved > s.limit && len(s.entries) > 0; {
		for k, e := range s.entries {
			if s.stored+s.reserved <= s.limit {
				return
			}
			if e.answer.used.Swap(false) && spared < maxSpared {
				spared++
				continue
			}
			delete(s.entries, k)
			s.stored -= e.size
		}
	}
}

// clear removes all entries. The bytes that fills have reserved stay reserved.
func (s *store) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries, s.stored = nil, 0
}

func (s *store) usage() (entries int, bytes int64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.entries), s.stored + s.reserved
}
