package password

import (
	"context"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// Source supplies the password with which a user logs in to the server at a host and port.
type Source interface {
	// Current returns the latest password without waiting for a command. The error says why the last
	// attempt to get a password failed. The password is then an earlier one, or "".
	Current(host string, port int, user string) (string, error)

	// Await is like Current, but first waits for a running command if there is no password yet, or if the
	// server has refused the latest one.
	Await(ctx context.Context, host string, port int, user string) (string, error)

	// Refused reports that the server has refused a login, so that the password is renewed.
	Refused(host string, port int, user string)
}

// Cache holds the latest passwords. The zero value is ready to use, and is safe for concurrent use.
type Cache struct {
	work sync.WaitGroup

	mu      sync.Mutex // mu guards the following fields, and those of the files and results.
	log     hclog.Logger
	files   map[string]*file
	results map[login]*result
	closed  bool
}

// SetLogger sets the logger for failed commands and unreadable files.
func (c *Cache) SetLogger(log hclog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
}

func (c *Cache) warnLocked(message string, fields ...any) {
	if c.log != nil && !c.closed {
		c.log.Warn(message, fields...)
	}
}

// Close kills the running commands and waits for them. No command runs afterwards.
func (c *Cache) Close() {
	c.mu.Lock()
	c.closed = true
	for _, r := range c.results {
		r.stop()
	}
	c.mu.Unlock()
	c.work.Wait()
}

// Error says why a Source could not get a password.
type Error struct {
	// Summary is the text of the error. Clients and the HTTP port may show it.
	Summary string
	// Detail is a path, or what a command wrote to its standard error. It is only for administrators.
	Detail string
}

func (e *Error) Error() string { return e.Summary }
