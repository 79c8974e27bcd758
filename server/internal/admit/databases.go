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
func (d *Databases) List() []string {
	if names := d.names.Load(); names != nil {
		return *names
	}
	return nil
}

// Contains reports whether the set has exactly this name.
func (d *Databases) Contains(database string) bool { return slices.Contains(d.List(), database) }

// Covers reports whether the set has a name, or "", which then stands for all databases.
func (d *Databases) Covers(database string) bool { return d.Contains("") || d.Contains(database) }

// Set adds or removes a name, and reports whether that changed the set.
func (d *Databases) Set(database string, on bool) (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed = d.Contains(database) != on
	next := slices.DeleteFunc(slices.Clone(d.List()), func(name string) bool { return name == database })
	if on {
		next = append(next, database)
	}
	d.names.Store(&next)
	return changed
}

// Clear removes all names, and reports whether there were any.
func (d *Databases) Clear() (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.names.Swap(nil)
	return before != nil && len(*before) > 0
}
