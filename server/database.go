package server

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// PostgreSQL renames, drops or copies a database only while no other session is connected to it. The
// primary checks that for itself, but it knows nothing of the standbys' sessions, and takes pgherd's idle
// connections for clients. This file makes up for both.

// reachesOldDatabase reports whether the session's server connection belongs to another database than the
// one that now has the session's database name. A standby keeps its connections when it replays a rename.
func (s *session) reachesOldDatabase() bool {
	topology, server := s.cluster.topology, s.server
	snap, sample := topology.Current(), topology.LastPrimarySample()
	if snap.OnlyStandbys {
		sample = topology.Position(server.Node()).Load()
	}
	if !sample.Databases.Known() || server.DatabaseOID() == 0 || sample.Databases.OIDs[s.nodeDatabase()] == server.DatabaseOID() {
		return false
	}
	// A newer connection to the node that was polled knows better than the poll.
	return server.OpenedBefore(sample.Began) || (!snap.OnlyStandbys && server.Node() != snap.Primary)
}

// configureServer prepares a newly leased server connection for the session. It rejects a connection to an
// old database, and has the others of its pool closed too.
func (ex *exchange) configureServer() error {
	s := ex.session
	if s.reachesOldDatabase() {
		s.server.Pool().Reconnect()
		s.cluster.topology.RequestPoll(time.Now()) // The database may also be newer than the last poll.
		return pgerr.OldDatabase(s.nodeDatabase(), s.server.Node())
	}
	if err := ex.askForIsolation(); err != nil {
		return err
	}
	return ex.syncSettings()
}

const (
	// departureTimeout and departureInterval are how long and how often PostgreSQL looks for the other
	// sessions of a database to end; see CountOtherDBBackends.
	departureTimeout  = 5 * time.Second
	departureInterval = 100 * time.Millisecond
)

// vacateDatabases runs before a statement that needs databases for itself. It waits for the transactions of
// their clients on all nodes, and returns the statement's error if they go on. Idle clients are left to the
// primary, which sees their pooled connections.
func (ex *exchange) vacateDatabases(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	defer ex.stopWaiting()
	s.canceled, ex.progress.yielded = false, true
	wait, deadline := ex.newWait(), time.Now().Add(departureTimeout)
	for _, database := range f.ExclusiveDatabases {
		for !f.TerminatesSessions {
			clients, err := s.otherClientsIn(ex.task, database)
			if err == nil && clients.InTransaction == 0 {
				break
			}
			if time.Now().After(deadline) {
				return pgerr.DatabaseInUse(database, clients.InTransaction)
			}
			wait.await(time.Now().Add(departureInterval))
			if wait.checkInterrupted() != nil || ex.dropHeldCancels() {
				return pgerr.Canceled()
			}
		}
		s.closeIdleConnsIfUnused(ex.task, database)
		if f.TerminatesSessions && s.server != nil {
			ex.closeConnsBeforeForce(database)
		}
		answers := s.activity.answers + uint32(ex.pipeline.Unanswered())
		s.worker.loop.Go(func(t *reactor.Task) { s.followDepartures(t, database, answers) })
	}
	return nil
}

// followDepartures calls closeIdleConnsIfUnused for as long as the primary may be waiting for the database's
// sessions. The statement is answered once the session has had more than the given number of answers.
func (s *session) followDepartures(t *reactor.Task, database string, answers uint32) {
	for deadline := time.Now().Add(departureTimeout); time.Now().Before(deadline); {
		t.Wait(time.Now().Add(departureInterval))
		if s.closed() || int32(s.activity.answers-answers) > 0 {
			return
		}
		s.closeIdleConnsIfUnused(t, database)
	}
}

// closeIdleConnsIfUnused closes the pooled connections to a database that has no other clients.
func (s *session) closeIdleConnsIfUnused(t *reactor.Task, database string) {
	if clients, err := s.otherClientsIn(t, database); err == nil && clients.Count == 0 {
		s.closeOwnConnsEverywhere(t, database)
	}
}

// exitTimeout is how long DROP DATABASE ... WITH (FORCE) waits for the backends of closed connections to exit.
const exitTimeout = time.Second

// closeConnsBeforeForce closes pgherd's own connections to a database that the session's role may drop, even if it has
// clients. PostgreSQL refuses the statement at once if the role may not terminate one of the backends.
func (ex *exchange) closeConnsBeforeForce(database string) {
	s, deadline := ex.session, time.Now().Add(exitTimeout)
	key, query := s.server.Key, s.roleSQL()+sql.ForcedDrop(database)
	for row := ex.queryOnNewConn(key, query); len(row) == 1; row = ex.queryOnNewConn(key, query) {
		s.closeOwnConnsEverywhere(ex.task, database)
		if row[0] != "t" || time.Now().After(deadline) {
			return
		}
		ex.task.Wait(time.Now().Add(departureInterval))
	}
}

func (s *session) closeOwnConnsEverywhere(t *reactor.Task, database string) {
	s.cluster.closeOwnConns(database)
	s.askSiblings(t, SiblingRequest{CloseIdle: database})
}

// closeOwnConns closes the connections to a database that no session is using.
func (c *pgCluster) closeOwnConns(database string) {
	c.pools.ReconnectOnNodes(database)
	c.catalogs.Vacate(database)
}

// closeKeptConnsFor closes the idle connections of the monitor role before a statement that terminates the backends
// which it finds in a view. Only a superuser could terminate those.
func (ex *exchange) closeKeptConnsFor(f *sqlparse.Facts) {
	if s := ex.session; len(f.Tables) > 0 && routing.ReachOfText(f).Has(routing.ReachTerminate) {
		ex.progress.yielded = true
		ex.task.Await(s.cluster.catalogs.CloseKept)
		s.askSiblings(ex.task, SiblingRequest{CloseKept: true})
	}
}

// otherClientsIn counts the other clients of a database, as the nodes name it, here and in the siblings.
func (s *session) otherClientsIn(t *reactor.Task, database string) (clients SiblingReply, err error) {
	server := s.worker.admission.Cluster(s.cluster.name)
	t.Await(func() {
		ctx, cancel := context.WithTimeout(server.consoleCtx, departureTimeout)
		defer cancel()
		clients, err = server.countClientsIn(ctx, database, s)
	})
	return clients.Plus(s.askSiblings(t, SiblingRequest{CountClients: database})), err
}

// countClientsIn counts the clients of a database on all event loops. except may be nil.
func (s *Server) countClientsIn(ctx context.Context, database string, except *session) (SiblingReply, error) {
	var counted SiblingReply // After an error, an event loop may still change it.
	err := s.readSessions(ctx, func(c *session) {
		if c == except || !c.counted || c.profile == nil || c.nodeDatabase() != database {
			return
		}
		counted.Count++
		inBlock := c.Tx.Status() != wire.TxIdle && !c.Tx.IsLost()
		if inBatch := c.server != nil && (!c.isIdleOnServer() || c.awaitsSync()); inBlock || inBatch {
			counted.InTransaction++
		}
	})
	if err != nil {
		return SiblingReply{}, err
	}
	return counted, nil
}

// queryOnNewConn returns the last row of a query that runs outside the pools, or nil after an error.
func (ex *exchange) queryOnNewConn(key pool.Key, query string) (row []string) {
	pools := ex.session.cluster.pools
	ex.progress.yielded = true
	ex.task.Await(func() { row, _ = pools.QueryOnNewConn(key, query) }) // The callers can do without the row.
	ex.awaitResume()
	return row
}
