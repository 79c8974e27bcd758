package catalog

import (
	"time"

	"github.com/pgherd/pgherd/sqlparse"
)

// Invalidate is Entry.Invalidate for DDL that has passed through another process.
func (c *Cache) Invalidate(database string, ddl sqlparse.Redefinition) {
	c.mu.Lock()
	entry := c.byDatabase[database]
	c.mu.Unlock()
	if entry != nil {
		entry.invalidateUnchecked(ddl)
	}
}

// InvalidateAll assumes that any code may have changed in every database.
func (c *Cache) InvalidateAll() {
	for _, e := range c.entries() {
		e.invalidateUnchecked(sqlparse.Redefinition{Effects: sqlparse.SideEffects{State: sqlparse.StateHidden},
			Anything: true})
	}
}

// invalidateUnchecked is Invalidate if no session follows it with a check, so that the read must not wait for one.
func (e *Entry) invalidateUnchecked(ddl sqlparse.Redefinition) {
	if e.Invalidate(ddl) && !e.current.Load().PartlyValid() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.known.requested = time.Now()
		e.cache.wakeUp()
	}
}
