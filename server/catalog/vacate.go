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
	e.vacantUntil = time.Now().Add(vacantTime)
	e.disconnectLocked()
}

// Disconnect ends the connections that read the catalogs, because their node may never answer. An interrupted read
// begins again when its catalog is next used. It does not wait.
func (c *Cache) Disconnect() {
	for _, e := range c.entries() {
		e.mu.Lock()
		e.disconnectLocked()
		e.mu.Unlock()
	}
}

func (e *Entry) disconnectLocked() {
	if e.disconnect != nil {
		e.disconnect()
		e.connected, e.disconnect = nil, nil
	}
}

// connectedContextLocked returns the context for the entry's connections, which ends with ctx or in disconnectLocked.
func (e *Entry) connectedContextLocked(ctx context.Context) context.Context {
	if e.connected == nil {
		e.connected, e.disconnect = context.WithCancel(ctx)
	}
	return e.connected
}

// CloseKept closes the connections that are kept between reads, and blocks until their backends have exited.
func (c *Cache) CloseKept() {
	for _, e := range c.entries() {
		released := e.pauseKeptReads()
		if released == nil {
			continue
		}
		select {
		case kept := <-e.idle:
			kept.closeAndWait()
		case <-released:
		case <-time.After(vacantTime):
		}
	}
}

// pauseKeptReads puts off the next read of a large catalog, but never the same one twice. It returns Entry.released, or nil
// if the catalog's reads keep no connection.
func (e *Entry) pauseKeptReads() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.known.read.Large {
		return nil
	}
	if e.known.readEnded.After(e.vacantUntil) {
		e.vacantUntil = time.Now().Add(vacantTime)
	}
	return e.released
}
