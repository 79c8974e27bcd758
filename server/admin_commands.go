package server

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// This file implements PgBouncer's commands for clients and databases. An empty database name means all
// databases. The methods may be called from any goroutine.

// Gate reports whether a database is paused, disabled or suspended.
func (s *Server) Gate(database string) report.Gate {
	return report.Gate{Paused: s.cluster.pools.Paused(database), Disabled: s.disabled.Contains(database), Suspended: s.suspended.Covers(database)}
}

// GatedDatabases returns the sorted names of the databases that are paused, suspended or disabled. The
// name "" stands for all databases.
func (s *Server) GatedDatabases() []string {
	names := slices.Concat(s.cluster.pools.PausedDatabases(), s.suspended.List(), s.disabled.List())
	slices.Sort(names)
	return slices.Compact(names)
}

// Disable rejects new clients of a database (DISABLE). It returns false if the database was already
// disabled.
func (s *Server) Disable(database string) bool { return s.disabled.Set(database, true) }

// Enable undoes Disable.
func (s *Server) Enable(database string) bool { return s.disabled.Set(database, false) }

// Disabled returns the databases that accept no new clients.
func (s *Server) Disabled() []string { return append([]string(nil), s.disabled.List()...) }

// Pause makes the clients of a database queue before their next transaction (PAUSE). Use AwaitReleased
// to wait for the running transactions.
func (s *Server) Pause(database string) bool { return s.cluster.pools.Pause(database) }

// Resume undoes Pause and Suspend for a database, or for all databases if the name is empty.
func (s *Server) Resume(database string) bool {
	suspended := s.unsuspend(database)
	return s.cluster.pools.Resume(database) || suspended
}

// AwaitReleased waits until no client holds a server connection to the database.
func (s *Server) AwaitReleased(ctx context.Context, database string) error {
	return s.cluster.pools.WaitDrained(ctx, database)
}

// Reconnect marks every server connection of the database to be closed when it is released.
func (s *Server) Reconnect(database string) { s.cluster.pools.Reconnect(database) }

// AwaitReconnected waits until all server connections that Reconnect has marked are closed.
func (s *Server) AwaitReconnected(ctx context.Context, database string) error {
	return s.cluster.pools.WaitReconnected(ctx, database)
}

// Kill ends every session of a database, whatever it is doing (KILL).
func (s *Server) Kill(ctx context.Context, database string) (clients int, err error) {
	return s.kill(ctx, func(c *session) bool { return database == "" || c.Database == database })
}

// KillClient ends one session by its ID (KILL CLIENT). It returns false if there is no such session.
func (s *Server) KillClient(ctx context.Context, id uint64) (bool, error) {
	n, err := s.kill(ctx, func(c *session) bool { return c.id == id })
	return n > 0, err
}

func (s *Server) kill(ctx context.Context, match func(*session) bool) (int, error) {
	var killed atomic.Int64 // The counter is atomic because sessions may still be killed after ctx has ended.
	err := s.eachSession(ctx, func(c *session) {
		if !c.inConsole && match(c) {
			c.kill()
			killed.Add(1)
		}
	})
	return int(killed.Load()), err
}

// kill ends the session immediately, by an administrator's command.
func (s *session) kill() { s.terminate(pgerr.Shutdown()) }

// checkEnabled returns an error if the session's database is disabled for new clients.
func (s *session) checkEnabled() *wire.Error {
	if s.worker.gates.disabled.Contains(s.Database) {
		return wire.Fatalf(sqlstate.NotInPrerequisiteState, "database %q does not accept connections at the moment", s.Database).
			WithHint("An administrator has run DISABLE for this database. Run ENABLE in the console to accept clients again.")
	}
	return nil
}
