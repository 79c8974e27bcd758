package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/history"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// trial describes how the standbys behave while clients write and read.
type trial struct {
	name        string
	delays      [2]string // delays has recovery_min_apply_delay for nodes 1 and 2.
	paused      bool      // paused pauses replay on node 1 during the second third of the trial.
	stutters    bool      // stutters pauses replay on both standbys again and again, so briefly that the polls often miss it.
	remoteApply bool      // remoteApply makes commits wait until both standbys have applied them.
	distant     bool      // distant makes commits wait for node 2 behind a slow link, and clients concentrate on two counters.
	share       float64   // share is the minimum fraction of reads on standbys under session consistency.
	clients     int       // clients is the number of clients, or 0 for busyClients.
}

var trials = [...]trial{
	{name: "at once", delays: [2]string{"0", "0"}, share: 0.8},
	{name: "brief pauses", delays: [2]string{"0", "0"}, stutters: true},
	{name: "50 ms", delays: [2]string{"50ms", "50ms"}},
	{name: "500 ms and 0", delays: [2]string{"500ms", "0"}},
	{name: "paused", delays: [2]string{"0", "0"}, paused: true},
	{name: "synchronous", delays: [2]string{"0", "0"}, remoteApply: true, share: 0.8},
	{name: "distant synchronous", delays: [2]string{"0", "0"}, distant: true},
}

// fewClients is a trial in which instances that share a cluster run quick reads on the primary.
var fewClients = trial{name: "few clients", delays: [2]string{"0", "0"}, clients: 4}

// TestConsistency checks the consistency guarantees with clients that write their own counters and read
// all counters, in every protocol mode. The clients use one instance, two instances that follow the
// cluster, or the members of a fleet. PGHERD_CONSISTENCY is the duration of a trial, and PGHERD_SEED
// repeats a trial's random choices.
func TestConsistency(t *testing.T) {
	t.Parallel()
	count := pgtest.Rounds(2, len(trials)+1)
	t.Run("one instance", func(t *testing.T) {
		t.Parallel()
		runTrials(t, count, []*rig{startRig(t, 2, "")})
	})
	t.Run("two followed instances", func(t *testing.T) {
		t.Parallel()
		pg := pgtest.Cluster(t, 2)
		pg.Exec(0, "CREATE ROLE watcher LOGIN PASSWORD 'watcher' IN ROLE pg_monitor")
		pg.AwaitCaughtUp(0, 1)
		pg.AwaitCaughtUp(0, 2)
		instances := []*rig{startFollower(t, pg, 0, 1, 2), startFollower(t, pg, 0, 1, 2)}
		instances[1].mustPSQL("pgpool", "SET pool.size = 2") // Its reads often change their standby.
		runTrials(t, count, instances)
	})
	t.Run("fleet", func(t *testing.T) {
		t.Parallel()
		f := startFleet(t, 2, "local", "a", "b", "c")
		runTrials(t, count, []*rig{f.members["a"].rig, f.members["b"].rig, f.members["c"].rig})
	})
}

// runTrials runs up to count trials with clients that are spread over the instances. Without PGHERD_CONSISTENCY,
// several instances get only three trials.
func runTrials(t *testing.T, count int, instances []*rig) {
	for _, r := range instances {
		r.awaitStreaming()
	}
	r := instances[0]
	r.mustPSQL("bench", "CREATE TABLE counter (id int PRIMARY KEY, n bigint)")
	r.mustPSQL("bench", "CREATE TABLE receipt (id int)")
	r.mustPSQL("bench", createPort)
	r.mustPSQL("bench", createNotifier)
	levels, scenarios := []config.Consistency{config.ConsistencySession, config.ConsistencyGlobal}, trials[:]
	if os.Getenv("PGHERD_CONSISTENCY") != "" {
		levels = append(levels, config.ConsistencyLinearizable)
	}
	if len(instances) > 1 {
		scenarios = append([]trial{fewClients}, scenarios...)
		if os.Getenv("PGHERD_CONSISTENCY") == "" {
			levels, scenarios = levels[1:], scenarios[:3]
		}
	}
	toPrimary := r.cluster.Link(0)
	for _, level := range levels {
		for _, scenario := range scenarios[:min(count, len(scenarios))] {
			pgtest.Step(t, level.String()+", "+scenario.name, func(t *testing.T) { r.on(t).runTrial(scenario, level, instances, toPrimary) })
		}
	}
}

// nodeAt returns the number of the node that listens on port.
func (r *rig) nodeAt(port int) int {
	return slices.IndexFunc(r.cluster.Nodes(), func(n cluster.Node) bool { return n.Port == port })
}

// on returns a copy of the rig for a subtest.
func (r *rig) on(t *testing.T) *rig {
	sub := *r
	sub.T = t
	return &sub
}

// set changes a key as a reload does.
func (r *rig) set(key string, value fmt.Stringer) {
	r.Helper()
	if _, err := r.app.Set(key, value.String()); err != nil {
		r.Fatal(err)
	}
}

// runTrial runs a trial, and checks its history and the fraction of reads that went to standbys.
func (r *rig) runTrial(scenario trial, level config.Consistency, instances []*rig, toPrimary *pgtest.Link) {
	r.Helper()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("PGHERD_CONSISTENCY"), "1500ms"))
	if err != nil {
		r.Fatal(err)
	}
	r.mustPSQL("bench", "TRUNCATE counter")
	r.mustPSQL("bench", fmt.Sprintf("INSERT INTO counter SELECT i, 0 FROM generate_series(0, %d) i", busyClients-1))
	r.setReplayDelays(scenario.delays[:]...)
	defer r.setReplayDelays("0", "0")
	if scenario.remoteApply {
		r.replicateSynchronously("remote_apply")
		defer r.replicateAsynchronously()
	}
	if scenario.distant {
		defer r.moveAway(2, toPrimary)()
		r.replicateSynchronously("on")
		defer r.replicateAsynchronously()
	}
	checksShare := scenario.share > 0 && level == config.ConsistencySession
	if checksShare { // With the usual wait, the share would depend on the host's load.
		for _, each := range instances {
			each.on(r.T).mustPSQL("pgpool", "SET routing.catchup_wait = '10s'")
			defer each.on(r.T).mustPSQL("pgpool", "RESET routing.catchup_wait")
		}
	}
	seed := pgtest.Seed(r)
	began := time.Now()
	ops := make([][]history.Op, busyClients)
	var wg sync.WaitGroup
	for id := range cmp.Or(scenario.clients, busyClients) {
		wg.Go(func() {
			c := &counterClient{rig: instances[id%len(instances)], level: level, id: id, began: began, until: began.Add(length), random: rand.New(rand.NewPCG(seed, uint64(id)))}
			c.isHot = scenario.distant
			if level == config.ConsistencyLinearizable {
				c.followUpOn = instances[(id+1)%len(instances)]
			} else if level == config.ConsistencyGlobal && len(instances) == 1 {
				c.followUpOn = c.rig
			}
			c.listenOn = instances[(id+1)%len(instances)]
			if err := c.run(); err != nil {
				r.Errorf("client %d: %v", id, err)
			}
			ops[id] = c.ops
		})
	}
	if scenario.paused {
		time.Sleep(length / 3) // The pause is part of the trial's schedule.
		r.cluster.PauseReplay(1)
		time.Sleep(length / 3)
		r.cluster.ResumeReplay(1)
	}
	if scenario.stutters {
		r.stutter(began.Add(length))
	}
	wg.Wait()
	all := slices.Concat(ops...)
	r.verifyHistory(all, level)
	r.verifyAcrossClients(all, level, len(instances))
	if share := r.standbyShare(all); checksShare && share < scenario.share {
		r.Errorf("%.1f %% of the reads on standbys, want %.0f %%", 100*share, 100*scenario.share)
	}
}

// moveAway lets a standby stream through a link with a round trip of 4 ms, until moveBack is called.
func (r *rig) moveAway(id cluster.NodeID, link *pgtest.Link) (moveBack func()) {
	r.Helper()
	link.SetRoundTrip(4 * time.Millisecond)
	var direct string
	r.must(r.cluster.Conn(id).QueryRow(r.Context(), "SHOW primary_conninfo").Scan(&direct))
	streamFrom := func(host string) {
		r.cluster.Exec(id, "ALTER SYSTEM SET primary_conninfo = $$"+direct+" host="+host+"$$")
		r.cluster.Reload(id)
		pgtest.Await(r, time.Minute, "the new stream", func() bool {
			return r.queryInt(id, "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming' AND sender_host = $1", host) == 1
		})
	}
	streamFrom(link.Node.Host)
	return func() { streamFrom(r.cluster.Node(0).Host) }
}

// verifyAcrossClients judges the reads of all clients together. With global consistency, those on the primary must not go
// backward within one instance.
func (r *rig) verifyAcrossClients(ops []history.Op, level config.Consistency, instances int) {
	r.Helper()
	for _, v := range history.Backward(ops) {
		if level == config.ConsistencyLinearizable || (level == config.ConsistencyGlobal && instances == 1 && v.Op.Node == 0) {
			r.Fatal(v)
		}
	}
	if level != config.ConsistencyLinearizable {
		return
	}
	if yes, known := history.Linearizable(ops, time.Minute); !yes || !known {
		r.Errorf("all %d operations: linearizable is %v, known %v", len(ops), yes, known)
	}
}

// stutter pauses and resumes replay on both standbys until the given time. A pause outlasts the wait for a standby.
func (r *rig) stutter(until time.Time) {
	standbys := []*pgx.Conn{r.cluster.Conn(1), r.cluster.Conn(2)}
	for time.Now().Before(until) {
		for _, function := range []string{"pg_wal_replay_pause", "pg_wal_replay_resume"} {
			time.Sleep(100 * time.Millisecond) // This is part of the trial's schedule.
			for _, c := range standbys {
				if _, err := c.Exec(r.Context(), "SELECT "+function+"()"); err != nil {
					r.Error(err)
				}
			}
		}
	}
}

// setReplayDelays sets recovery_min_apply_delay on the standbys, starting with node 1, and waits until
// it is in effect.
func (r *rig) setReplayDelays(delays ...string) {
	r.Helper()
	for i, d := range delays {
		id := cluster.NodeID(i + 1)
		r.cluster.Exec(id, "ALTER SYSTEM SET recovery_min_apply_delay = '"+d+"'")
		r.cluster.Reload(id)
		conn := r.cluster.Conn(id)
		pgtest.Await(r, 10*time.Second, "the delay to take effect", func() bool {
			var known bool
			err := conn.QueryRow(r.Context(), "SELECT current_setting('recovery_min_apply_delay')::interval = $1::text::interval", d).Scan(&known)
			return err == nil && known
		})
		r.cluster.AwaitCaughtUp(0, id)
	}
}

// verifyHistory fails the test for reads that the consistency level does not allow.
func (r *rig) verifyHistory(ops []history.Op, level config.Consistency) {
	r.Helper()
	found := history.Guarantees(ops)
	if level.SpansSessions() {
		found = append(found, history.Stale(ops)...)
		r.verifyLinearizable(ops)
	}
	writes := 0
	for _, o := range ops {
		if o.Kind == history.Write {
			writes++
		}
	}
	r.Logf("%d writes, %d reads, %d violations", writes, len(ops)-writes, len(found))
	for _, v := range found[:min(len(found), 10)] {
		r.Error(v)
	}
}

// verifyLinearizable asserts that each client's reads, together with all writes, could have happened on
// a single node.
func (r *rig) verifyLinearizable(ops []history.Op) {
	r.Helper()
	for id := range busyClients {
		yes, known := history.Linearizable(history.SeenBy(ops, id), 30*time.Second)
		if !yes || !known {
			r.Errorf("what client %d saw of %d operations: linearizable is %v, known %v", id, len(ops), yes, known)
		}
	}
}

// standbyShare returns the fraction of the reads that standbys have served.
func (r *rig) standbyShare(ops []history.Op) float64 {
	var reads [3]int
	for _, o := range ops {
		if o.Kind == history.Read {
			reads[o.Node]++
		}
	}
	share := 1 - float64(reads[0])/max(float64(reads[0]+reads[1]+reads[2]), 1)
	r.Logf("%.1f %% of the reads on standbys: %v", 100*share, reads)
	return share
}
