package catalog

import (
	"context"
	"time"
)

// vacantTime is how long Vacate keeps the reads out of a database.
const vacantTime = time.Second

// Vacate ends the connections that read a database's catalog, for a statement that needs the database for itself.
// It does not wait for that.
func (c *Cache) Vacate(database string) {
	c.mu.Lock()
	e := c.byDatabase[database]
	c.mu.Unlock()
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.vacantUntil = time.Now().Add(vacantTime); e.disconnect != nil {
		e.disconnect()
		e.connected, e.disconnect = nil, nil
	}
}

// connectedContextLocked returns the context for the entry's connections, which ends with ctx or in Vacate.
func (e *Entry) connectedContextLocked(ctx context.Context) context.Context {
	if e.connected == nil {
		e.connected, e.disconnect = context.WithCancel(ctx)
	}
	return e.connected
}

// CloseKept closes the connections that are kept between reads, and blocks until their backends have exited.
func (c *Cache) CloseKept() {
	for _, e := range c.entries() {
		if e.pauseKeptReads() {
			select {
			case kept := <-e.idle:
				kept.closeAndWait()
			case <-time.After(vacantTime):
			}
			continue
		}
		select {
		case kept := <-e.idle:
			kept.closeAndWait()
		default:
		}
	}
}

// pauseKeptReads briefly puts off the next read of a large catalog. It reports whether one is under way, whose
// connection will be kept.
func (e *Entry) pauseKeptReads() (reading bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if until := time.Now().Add(vacantTime / 4); e.known.read.Large && until.After(e.vacantUntil) {
		e.vacantUntil = until
	}
	return e.known.read.Large && e.reading
}
