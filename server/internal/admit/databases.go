package admit

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Databases is a set of database names. Reads take no lock.
type Databases struct {
	mu    sync.Mutex // mu serializes replacements of names.
	names atomic.Pointer[[]string]
}

// List returns the names. The result must not be modified.
func (x *Databases) List() []string {
	if names := x.names.Load(); names != nil {
		return *names
	}
	return nil
}

// Contains reports whether the set has exactly this name.
func (x *Databases) Contains(database string) bool { return slices.Contains(x.List(), database) }

// Covers reports whether the set has a name, or "", which then stands for all databases.
func (x *Databases) Covers(database string) bool { return x.Contains("") || x.Contains(database) }

// Set adds or removes a name, and reports whether that changed the set.
func (x *Databases) Set(database string, on bool) (changed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	changed = x.Contains(database) != on
	next := slices.DeleteFunc(slices.Clone(x.List()), func(name string) bool { return name == database })
	if on {
		next = append(next, database)
	}
	x.names.Store(&next)
	return changed
}

// Clear removes all names, and reports whether there were any.
func (x *Databases) Clear() (changed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.names.Swap(nil)
	return before != nil && len(*before) > 0
}
