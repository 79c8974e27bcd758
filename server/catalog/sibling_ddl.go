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
		entry.invalidateAndRead(ddl)
	}
}

// InvalidateAll assumes that any code may have changed in every database.
func (c *Cache) InvalidateAll() {
	for _, e := range c.entries() {
		e.invalidateAndRead(sqlparse.Redefinition{Effects: sqlparse.SideEffects{State: sqlparse.StateHidden},
			Anything: true})
	}
}

// invalidateAndRead is Invalidate for DDL that no session of this process has run. Such a session would go on to check
// whether the catalog must be read again. Nobody does that here, so the read is requested at once, unless a part of the
// snapshot is still valid.
func (e *Entry) invalidateAndRead(ddl sqlparse.Redefinition) {
	awaitsCheck := e.Invalidate(ddl)
	if awaitsCheck && !e.current.Load().PartlyValid() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.known.requested = time.Now()
		e.cache.wakeUp()
	}
}
