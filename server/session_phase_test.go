package server

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// waitingSession is a session that a test has brought to a point at which it waits. The pools have one connection each.
type waitingSession struct {
	*rig
	*rawClient
	id        uint64
	bystander *rawClient
	undo      []func() // undo lets the wait end.
}

// inspect calls f on the session's event loop, and reports whether the session still exists.
func (w *waitingSession) inspect(f func(*session)) (found bool) {
	if err := w.server.eachSession(w.Context(), func(s *session) {
		if s.id == w.id {
			found = true
			f(s)
		}
	}); err != nil {
		w.Fatal(err)
	}
	return found
}

func (w *waitingSession) reach(point func(*session) bool) {
	w.Helper()
	await(w.T, func() (reached bool) {
		w.inspect(func(s *session) { reached = point(s) })
		return reached
	})
}

// run sends a query, and waits until its exchange is over.
func (w *waitingSession) run(sql string) {
	w.firstValue(sql)
	w.reach(func(s *session) bool { return s.exchange == nil })
}

// freezeBackend stops the process that serves the primary's pool.
func (w *waitingSession) freezeBackend() {
	var pid int
	w.run("begin read write; select")
	w.inspect(func(s *session) { pid = int(s.server.PID) })
	w.run("rollback")
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		w.Fatal(err)
	}
	w.undo = append(w.undo, func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
}

func (w *waitingSession) sendUntil(request []byte, point func(*session) bool) {
	w.send(request)
	w.reach(point)
}

func holdsServer(s *session) bool { return s.exchange != nil && s.server != nil }
func isWaiting(s *session) bool   { return s.exchange != nil && s.exchange.meter.Waiting() }
func isClosing(s *session) bool   { return s.pid == 0 }

const (
	anyWrite   = "update t set id = id"
	forThePool = "for the pool" // At this point, the bystander has a transaction open.
)

var waitPoints = map[string]func(*waitingSession){
	"idle":              func(w *waitingSession) { w.run("select") },
	"listening":         func(w *waitingSession) { w.run("listen news") },
	"in a transaction":  func(w *waitingSession) { w.run("begin; " + anyWrite) },
	"in a report":       func(w *waitingSession) { w.run("begin isolation level repeatable read, read only"); w.run("table t") },
	"pinned":            func(w *waitingSession) { w.run("select pg_advisory_lock(1)") },
	"in half a message": func(w *waitingSession) { w.send(mQuery(anyWrite)[:8]) },
	"in a long parse": func(w *waitingSession) {
		w.send(mQuery(fmt.Sprintf("select 1 as a%d%s", w.id, strings.Repeat(", 1", 1000))))
	},
	"in half a batch": func(w *waitingSession) { w.sendUntil(concat(mUnnamed(anyWrite), mFlush()), holdsServer) },
	"in COPY":         func(w *waitingSession) { w.sendUntil(mQuery("copy t from stdin"), holdsServer) },
	"after a Describe": func(w *waitingSession) {
		w.send(concat(mParse("", "table t"), mDescribe('S', ""), mFlush()))
		w.until('T')
	},
	"for a slow client": func(w *waitingSession) {
		w.sendUntil(mQuery("/*pgherd: primary*/ select repeat('x', 100000), generate_series(1, 10000)"),
			func(s *session) bool { return holdsServer(s) && !s.exchange.output.Flushed() })
	},
	"for a reply": func(w *waitingSession) {
		w.freezeBackend()
		w.sendUntil(mQuery(anyWrite), holdsServer)
	},
	"for its login's settings": func(w *waitingSession) {
		w.freezeBackend()
		w.conn.Close()
		w.rawClient, w.id = w.dialRaw(), w.id+1
		w.sendUntil(wire.AppendStartup(nil, "user", "bench", "database", "bench", "app.n", fmt.Sprint(w.id)), holdsServer)
	},
	forThePool: func(w *waitingSession) {
		w.bystander.firstValue("begin; " + anyWrite)
		w.sendUntil(mQuery(anyWrite), isWaiting)
	},
	"for a primary": func(w *waitingSession) {
		w.changeTopology(func(s *cluster.Snapshot) { s.Primary = cluster.NoNode })
		w.undo = append(w.undo, func() { w.changeTopology(func(s *cluster.Snapshot) { s.Primary = 0 }) })
		w.sendUntil(mQuery(anyWrite), isWaiting)
	},
	"for a WAL position": func(w *waitingSession) {
		w.polling.Lock()
		w.undo = append(w.undo, w.polling.Unlock)
		w.server.cluster.writes.Record(time.Now())
		w.send(mQuery("/*pgherd: standby*/ table t"))
	},
	"for its reset": func(w *waitingSession) {
		w.run("select pg_advisory_lock(1)")
		w.freezeBackend()
		w.sendUntil(mTerminate(), isClosing)
	},
	"for its reset, held for the catalog": func(w *waitingSession) {
		w.freezeBackend()
		w.inspect(func(s *session) {
			server := s.poolOn(0).TryAcquire(s.worker.loop)
			s.server, s.leasedNode = server, chosenNode{w.topology.Current().Epoch, 0, cluster.Primary}
			s.group.AddActive(1)
			s.OnServer.BeginUnconfirmed(s.catalogVersion())
			s.HoldForCatalog(server)
		})
		w.sendUntil(mTerminate(), isClosing)
	},
}

var outsideEvents = map[string]func(*waitingSession){
	"the client leaves": func(w *waitingSession) { w.conn.Close() },
	"a cancel request":  func(w *waitingSession) { w.inspect(func(s *session) { s.cancel(func() {}) }) },
	"KILL":              func(w *waitingSession) { w.inspect((*session).kill) },
	"a reload":          func(w *waitingSession) { w.reconfigure(func(*rigConfig) {}) },
	"a new topology":    func(w *waitingSession) { w.changeTopology(func(*cluster.Snapshot) {}) },
	"a lost node":       func(w *waitingSession) { w.server.DisconnectNode(0); w.server.DisconnectNode(1) },
	"a notification":    func(w *waitingSession) { w.cluster.Exec(0, "notify news") },
	"SHOW CLIENTS":      func(w *waitingSession) { _, _ = w.server.Clients(w.Context()) },
	"a timeout":         func(w *waitingSession) { w.inspect(func(s *session) { s.terminate(wire.Fatalf("57P05", "timeout")) }) },
	"the end of a catalog read": func(w *waitingSession) {
		w.inspect(func(s *session) {
			if s.server != nil && s.loggedIn {
				s.onCatalogRead(s.OnServer.BeginUnconfirmed(s.catalogVersion()))
			}
		})
	},
	"a stalled standby": func(w *waitingSession) {
		w.inspect(func(s *session) {
			if s.server != nil && s.onStandby() {
				s.leaveStalled(&cluster.Stall{Holders: []uint32{s.server.PID}, Waiters: []uint32{s.server.PID}})
			}
		})
	},
	"new rules": func(w *waitingSession) {
		w.inspect(func(s *session) {
			if s.exchange != nil {
				s.exchange.onNewRules()
			}
		})
	},
	"SUSPEND": func(w *waitingSession) {
		ctx, cancel := context.WithTimeout(w.Context(), 2*suspendPollInterval)
		defer cancel()
		_, _ = w.server.Suspend(ctx, "bench") // A session that has data in transit makes it fail.
		w.server.unsuspend("bench")
	},
	"a sibling's index build": func(w *waitingSession) {
		for _, stage := range []DDLStage{ddlRuns, ddlEnded} {
			_, _ = w.server.AnswerSibling(w.Context(), SiblingRequest{Cluster: w.server.name,
				Concurrent: &ConcurrentDDL{Database: "bench", ID: w.id, Stage: stage}})
		}
	},
}

// TestRandomEventsWhileWaiting delivers each outside event at each point where a session waits, sometimes followed by
// others. Another client then uses the same server connections, and must get its own answers.
func TestRandomEventsWhileWaiting(t *testing.T) {
	t.Parallel()
	pgtest.Race(t)
	r := schemaRig(t, "create table t (id int)", withStandbys(1), withPoolSize(1))
	random, events := rand.New(rand.NewPCG(pgtest.Seed(t), 0)), slices.Sorted(maps.Keys(outsideEvents))
	bystander := r.raw()
	for _, point := range slices.Sorted(maps.Keys(waitPoints)) {
		for _, event := range events {
			sequence := []string{event}
			for random.IntN(4) == 0 {
				sequence = append(sequence, events[random.IntN(len(events))])
			}
			w := &waitingSession{rig: r, rawClient: r.raw(), bystander: bystander}
			w.id = r.server.lastSessionID.Load()
			w.play(point, sequence)
		}
	}
}

func (w *waitingSession) play(point string, events []string) {
	defer func() {
		if w.Failed() {
			w.Fatalf("the session waited %s, and got %q", point, events)
		}
	}()
	func() {
		defer func() {
			for _, undo := range w.undo {
				undo()
			}
		}()
		waitPoints[point](w)
		for _, event := range events {
			outsideEvents[event](w)
		}
		w.syncLoops()
		if point == forThePool {
			w.bystander.send(mQuery("rollback"))
			w.bystander.until('Z')
		}
		w.bystander.send(mQuery(fmt.Sprint("/*pgherd: primary*/ select ", w.id)))
		w.syncLoops() // In one round, the loop notices the request. By the next, it has leased a connection if it can.
		w.syncLoops()
		w.conn.Close()
	}()
	w.bystander.want(1, fmt.Sprintf("T D:%d C:SELECT_1 Z:I", w.id))
	w.bystander.do(fmt.Sprint("/*pgherd: standby*/ select -", w.id), fmt.Sprintf("T D:-%d C:SELECT_1 Z:I", w.id))
	await(w.T, func() bool { return w.server.ClientCount() == 1 })
	for _, symptom := range []string{"may still owe a reply", "timed out", "panicked"} {
		if strings.Contains(w.log.String(), symptom) {
			w.Errorf("the log has %q", symptom)
		}
	}
}

// TestPoolRefusesOwedReply releases a connection behind the back of a session whose statement is running.
func TestPoolRefusesOwedReply(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	w := &waitingSession{rig: r, rawClient: r.raw(), id: 1}
	w.sendUntil(mQuery("select 'foreign', pg_sleep(0.3)"), holdsServer)
	w.inspect(func(s *session) {
		if s.server != nil {
			server := s.detachServer()
			server.Pool().Release(server)
		}
		s.kill()
	})
	r.raw().do("select 'own'", "T D:own C:SELECT_1 Z:I")
}

// TestPanicClosesTouchedConnections checks that a session's last connection is closed, and no other.
func TestPanicClosesTouchedConnections(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	c, other := r.raw(), r.raw()
	const backend = "select pid from pg_stat_activity where query like '%marker' and state = 'active' -- marker"
	clean, touched := other.firstValue("begin; "+backend), c.firstValue(backend)
	other.do("commit", "C:COMMIT Z:I")
	c.do("show pool_panic", "closed")
	conn := r.cluster.Conn(0)
	await(t, func() bool {
		return query[bool](t, conn, "select count(*) = 0 from pg_stat_activity where pid = "+touched)
	})
	if got := other.firstValue(backend); got != clean {
		t.Errorf("the backend %s was replaced by %s", clean, got)
	}
}
