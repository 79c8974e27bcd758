package catalog

import "github.com/pgherd/pgherd/sqlparse"

// Invalidate is Entry.Invalidate for DDL that has passed through another process.
func (c *Cache) Invalidate(database string, defined sqlparse.SideEffects) {
	c.mu.Lock()
	entry := c.byDatabase[database]
	c.mu.Unlock()
	if entry != nil {
		entry.Invalidate(defined)
	}
}

// InvalidateAll assumes that any code may have changed in every database.
func (c *Cache) InvalidateAll() {
	for _, e := range c.entries() {
		e.Invalidate(sqlparse.SideEffects{State: sqlparse.StateHidden})
	}
}
