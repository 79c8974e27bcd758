package depends

import (
	"crypto/sha256"
	"errors"
	"sync"
	"time"
)

// The server shows the tree of a statement to an ordinary user only by writing it to its own log as well.
// These limit how much the log grows: by logBurst bytes at once, and then by logRate bytes per second.
const (
	logBurst, logRate = 1 << 20, 500
	// logOverhead estimates the bytes of the prefixes, and of the tree of the statement that ends the printing.
	logOverhead = 1200
)

// maxTrees limits the statements that a Trees remembers. Each takes about 2 kB.
const maxTrees = 4096

// ErrLogBudget is the error of an analysis that needs a new tree while the log may not grow.
var ErrLogBudget = errors.New("the analyses of other statements have used up pgherd's share of the primary's log, which grows by 2 MB per hour")

// treeKey is a digest of a redacted statement and of the definitions that its names may refer to. A tree
// therefore stays valid for its key, whatever happens to the catalog or to the primary.
type treeKey [sha256.Size]byte

// parsedTree is what the server's tree of a statement says.
type parsedTree struct {
	uses    *uses // uses must not be modified.
	refusal error
}

// Trees remembers the trees of statements, so that each is written to the primary's log only once, and
// limits how many bytes are written there. The zero value is ready for use, also by several goroutines.
type Trees struct {
	Unlimited bool // Unlimited lifts the limit on the log. It is for tests.

	mu    sync.Mutex // mu guards the following fields.
	known map[treeKey]parsedTree
	// paidAt is when logRate will have made up for all bytes that have been logged.
	paidAt time.Time
}

// Keep remembers the trees that the analysis of r has obtained. The caller must have checked that r
// describes one state of the catalog, because otherwise a tree may not match its key.
func (t *Trees) Keep(r *Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil {
		t.known = map[treeKey]parsedTree{}
	}
	for key, tree := range r.newTrees {
		for old := range t.known {
			if len(t.known) < maxTrees {
				break
			}
			delete(t.known, old)
		}
		t.known[key] = tree
	}
	r.newTrees = nil
}

func (t *Trees) find(key treeKey) (parsedTree, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	tree, found := t.known[key]
	return tree, found
}

// mayLog reports whether the log may get another tree, whose size is not known in advance.
func (t *Trees) mayLog() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Unlimited || time.Until(t.paidAt) < logBurst*time.Second/logRate
}

// noteLogged counts an entry of the log.
func (t *Trees) noteLogged(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); t.paidAt.Before(now) {
		t.paidAt = now
	}
	t.paidAt = t.paidAt.Add(time.Duration(bytes+logOverhead) * time.Second / logRate)
}
