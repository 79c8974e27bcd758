package server

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/sqlparse"
)

// readSessions is eachSession for a function that changes nothing; see loops.Read.
func (s *Server) readSessions(ctx context.Context, f func(*session)) error {
	return loops.Read(ctx, s.log, s.eachSession, f)
}

// Clients returns all clients except those of the console.
func (s *Server) Clients(ctx context.Context) ([]report.Client, error) {
	all, round := make([]report.Client, 0, s.ClientCount()), s.outcomes.latest.Load()
	err := s.readSessions(ctx, func(c *session) {
		if !c.inConsole {
			all = append(all, c.report())
			round.addWait(&all[len(all)-1])
		}
	})
	if err != nil {
		return nil, err // An event loop may still be appending to all.
	}
	slices.SortFunc(all, func(a, b report.Client) int { return cmp.Compare(a.ID, b.ID) })
	return all, nil
}

// Servers returns all server connections.
func (s *Server) Servers(ctx context.Context) ([]report.Server, error) {
	all := s.cluster.pools.ReportIdle()
	err := s.readSessions(ctx, func(c *session) {
		if c.server != nil {
			r := c.server.Report()
			r.Client, r.Request = c.id, s.wallTime(c.clock.leased)
			all = append(all, r)
		}
	})
	if err != nil {
		return nil, err
	}
	if err := loops.Read(ctx, s.log, s.eachWorker, func(w *worker) { all = append(all, s.cluster.listeners.Report(w.loop)...) }); err != nil {
		return nil, err
	}
	all = append(all, s.cluster.pools.ReportIdle()...) // Include the connections that were released in the meantime.
	slices.SortStableFunc(all, func(a, b report.Server) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b report.Server) bool { return a.ID == b.ID }), nil
}

// Pools returns a report for each pool.
func (s *Server) Pools() []report.Pool { return s.cluster.pools.Reports() }

var replicationNames = map[wire.Replication]string{wire.Physical: "physical", wire.Logical: "logical"}

func (s *session) report() report.Client {
	w := s.worker
	name := s.Settings.ApplicationName()
	r := report.Client{ID: s.id, Database: s.Database, User: s.User, State: s.reportState(), Transaction: s.Tx.Status() != wire.TxIdle,
		Connected: w.wallTime(s.clock.connected), Request: w.wallTime(s.clock.requested), ApplicationName: name, Prepared: s.Statements.Count(),
		Node: int(cluster.NoNode), Pin: s.pinReason(), Consistency: s.routing.Consistency.String(), TokenPending: s.routing.Freshness.Pending()}
	if s.profile != nil {
		r.Replication = replicationNames[s.profile.Replication]
	}
	r.Host, r.Port = report.HostPort(s.peerAddr())
	r.LocalHost, r.LocalPort = report.HostPort(s.conn.LocalAddr())
	if s.server != nil {
		r.Server, r.Node, r.PID = s.server.ID, int(s.server.Node()), s.server.PID
	}
	r.Activity, r.Statement = s.reportActivity()
	if ex := s.exchange; ex != nil && ex.concurrent != nil && ex.concurrent.readers != nil {
		r.Statement, r.BlockedBy = ex.concurrent.facts.Normalized(), ex.concurrent.readers
		r.WaitType, r.WaitEvent = "pgherd", "StandbyReads"
	}
	r.Waited = s.waited()
	if lsn := s.routing.Freshness.Token().LSN; lsn > 0 {
		r.Token = lsn.String()
	}
	if conn := s.conn.TLS(); conn != nil {
		r.TLS = pool.TLSName(conn.ConnectionState())
	}
	return r
}

// reportActivity returns the session's state in the words of pg_stat_activity, and the normalized statements
// that are running. Inside a transaction, it returns the last statement if none is.
func (s *session) reportActivity() (activity, statement string) {
	if s.server != nil && s.Tx.Status() != wire.TxIdle {
		statement = s.server.LastStatement
	}
	switch {
	case s.pid == 0:
		return "", ""
	case s.runningFor() > 0 || s.waited() > 0:
		var running []string
		for _, f := range s.runningStatements() {
			running = append(running, f.Normalized())
		}
		return report.Executing, strings.Join(running, "; ")
	case s.Tx.Status() == wire.TxActive:
		return "idle in transaction", statement
	case s.Tx.Status() == wire.TxFailed:
		return "idle in transaction (aborted)", statement
	}
	return "idle", ""
}

// pinReason returns why the session keeps its server connection between statements, or "" if it does
// not. Of several reasons it returns the longest-lasting.
func (s *session) pinReason() string {
	switch {
	case s.server == nil:
		return ""
	case s.OnServer.Pin() != sqlparse.PinNone:
		return s.OnServer.Pin().String()
	case s.InSessionMode():
		return "pool mode session"
	case s.Tx.Status() != wire.TxIdle:
		return "transaction"
	}
	return ""
}

func (s *session) reportState() report.ClientState {
	switch {
	case s.pid == 0:
		return report.ClientLogin
	case s.waited() > 0:
		return report.ClientWaiting
	case s.server != nil:
		return report.ClientActive
	}
	return report.ClientIdle
}

// Loops returns the client count and scheduling delay of each event loop.
func (s *Server) Loops(ctx context.Context) ([]report.Loop, error) {
	var all []report.Loop
	for _, w := range s.workers {
		r, asked := report.Loop{Number: w.loop.Index()}, time.Now()
		if err := loops.Call(ctx, w.loop, func() { r.Clients, r.Delay = len(w.sessions), time.Since(asked) }); err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

// Alive reports an error if an event loop does not answer.
func (s *Server) Alive(ctx context.Context) error {
	_, err := s.Loops(ctx)
	return err
}

// Accepts reports whether new clients are accepted. It is false during a shutdown, but not after a takeover,
// when the new process accepts them.
func (a *admission) Accepts() bool {
	return a.replaced.Load() || (!a.draining.Load() && !a.portsClosed.Load())
}

// CountedClients returns the number that pool.max_clients limits. It includes the console and all clusters.
func (a *admission) CountedClients() int { return int(a.authenticatedClients.Load()) }
