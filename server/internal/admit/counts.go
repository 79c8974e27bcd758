// Package admit keeps the registers that decide whether a client is let in, and by which it is found:
// client counts, pending logins, disabled and suspended databases, and cancel keys.
package admit

import (
	"sync"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// Counts counts the clients that have logged in, by database and by user.
type Counts struct {
	mu        sync.Mutex // mu guards the maps.
	databases map[string]int
	users     map[string]int
}

// Add counts a client, or returns an error if the limit for its database or user is reached. A limit
// of 0 means none.
func (c *Counts) Add(database, user string, databaseLimit, userLimit int) *wire.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case databaseLimit > 0 && c.databases[database] >= databaseLimit:
		return pgerr.TooManyClientsFor("database", database, databaseLimit, "max_db_client_connections")
	case userLimit > 0 && c.users[user] >= userLimit:
		return pgerr.TooManyClientsFor("user", user, userLimit, "max_user_client_connections")
	}
	if c.databases == nil {
		c.databases, c.users = map[string]int{}, map[string]int{}
	}
	c.databases[database]++
	c.users[user]++
	return nil
}

// InDatabase returns the number of clients that are connected to a database.
func (c *Counts) InDatabase(database string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.databases[database]
}

// Remove undoes add.
func (c *Counts) Remove(database, user string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	decrement(c.databases, database)
	decrement(c.users, user)
}

func decrement(counts map[string]int, name string) {
	counts[name]--
	if counts[name] == 0 {
		delete(counts, name)
	}
}
