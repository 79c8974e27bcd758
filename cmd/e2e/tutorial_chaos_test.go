package e2e

import (
	"fmt"
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// tutorialChaos injects one fault at a time into the tutorial's cluster, while its standbys have ordinary troubles.
type tutorialChaos struct {
	*fleetChaos
	link       *pgtest.Link
	quietReads map[int]int // quietReads has the last value of that column of pool_fleet for each process ID.
}

// tutorialRound names an entry of tutorialFaults, and one of standbyTroubles for each standby.
type tutorialRound struct {
	fault    string
	troubles [2]string
	reversed bool // reversed gives the first trouble to the standby with the higher number.
}

func (r tutorialRound) String() string {
	return fmt.Sprintf("%s (%s, %s)", r.fault, r.troubles[0], r.troubles[1])
}

// tutorialFaults take the primary away. standby is one that receives WAL.
var tutorialFaults = map[string]func(c *tutorialChaos, primary, standby cluster.NodeID){
	"crash":   func(c *tutorialChaos, primary, _ cluster.NodeID) { c.cluster.Crash(primary) },
	"silence": func(c *tutorialChaos, primary, _ cluster.NodeID) { c.cluster.Freeze(primary) },
	"power cut": func(c *tutorialChaos, primary, _ cluster.NodeID) {
		c.cluster.Freeze(primary)
		c.stopMember(c.names[primary], syscall.SIGKILL)
	},
	"crash with the leader": func(c *tutorialChaos, primary, _ cluster.NodeID) {
		c.stopMember(c.leader(), syscall.SIGKILL)
		c.cluster.Crash(primary)
	},
	"switchover": func(c *tutorialChaos, _, standby cluster.NodeID) {
		c.members[c.names[standby]].mustPSQL("pgpool", fmt.Sprint("PROMOTE NODE ", standby))
	},
}

// firstRounds come before the random ones, so that every trouble occurs with every seed. make test runs the first.
var firstRounds = []tutorialRound{
	{fault: "crash", troubles: [2]string{"report", "stalled stream"}},
	{fault: "power cut", troubles: [2]string{"report", "distance"}},
	{fault: "silence", troubles: [2]string{"backlog", "stalled stream"}},
	{fault: "switchover", troubles: [2]string{"none", "maintenance"}},
}

// TestTutorialChaos checks three promises for the cluster that the tutorial builds: no acknowledged commit is lost, no
// read through any member misses one, and the cluster heals without a command. PGHERD_CHAOS adds random rounds.
func TestTutorialChaos(t *testing.T) {
	pgtest.Variant(t) // See TestFleetSurvives and TestNothingAcknowledgedIsLost.
	t.Parallel()
	f, link := startTutorialFleet(t)
	c := &tutorialChaos{newFleetChaos(f), link, map[int]int{}}
	defer c.reportQuietReads()
	c.cluster.Exec(0, "CREATE TABLE staging (n int); CREATE TABLE bulk (n int)")
	c.awaitHealing()
	defer c.startClients()()
	end := time.Now().Add(chaosDuration(t))
	for _, round := range firstRounds[:pgtest.Rounds(1, len(firstRounds))] {
		c.play(round)
	}
	for time.Now().Before(end) {
		c.play(c.randomRound())
	}
}

func (c *tutorialChaos) randomRound() tutorialRound {
	pick := func(names []string) string { return names[c.random.IntN(len(names))] }
	troubles := slices.Sorted(maps.Keys(standbyTroubles))
	receiving := slices.DeleteFunc(slices.Clone(troubles), func(name string) bool { return standbyTroubles[name].stopsWAL })
	return tutorialRound{pick(slices.Sorted(maps.Keys(tutorialFaults))), [2]string{pick(receiving), pick(troubles)}, c.random.IntN(2) == 0}
}

func (c *tutorialChaos) play(round tutorialRound) {
	pause := c.disturb(round)
	began := time.Now()
	for _, name := range c.names {
		c.startMember(name)
	}
	c.awaitHealing()
	c.awaitCommits()
	c.Logf("%s: writes resumed after %.1f s, healing took %.1f s, %d operations", round, pause.Seconds(), time.Since(began).Seconds(), c.verify())
	if c.Failed() {
		c.FailNow()
	}
}

// disturb returns how long after the fault all clients were writing again. The troubles last until then.
func (c *tutorialChaos) disturb(round tutorialRound) time.Duration {
	primary := c.primary()
	standbys := slices.Delete([]cluster.NodeID{0, 1, 2}, int(primary), int(primary)+1)
	if round.reversed {
		slices.Reverse(standbys)
	}
	c.logEvent("%s: primary %d, standbys %d", round, primary, standbys)
	if c.moveWriters(primary, standbys); c.random.IntN(2) == 0 { // Otherwise the fault finds two members quiet.
		c.onlyWriter.Store(nil)
	}
	for i, name := range round.troubles {
		defer standbyTroubles[name].begin(c, primary, standbys[i])()
		c.awaitCommits()
	}
	for _, name := range c.names { // The fault may end the process.
		c.countQuietReads(name)
	}
	c.logEvent("%s", round.fault)
	began := time.Now()
	tutorialFaults[round.fault](c, primary, standbys[0])
	c.onlyWriter.Store(nil)
	defer c.cluster.Thaw(primary)
	crashed := len(c.cluster.Processes(primary)) == 0
	// The limit must stay below wal_receiver_timeout, after which PostgreSQL removes some obstacles itself.
	pgtest.Await(c, 12*time.Second, fmt.Sprintf("a primary after %s", round), func() bool {
		restarted := crashed && len(c.cluster.Processes(primary)) > 0 // A new leader may start it instead of replacing it.
		return restarted || c.savedRecord().Primary != primary
	})
	c.awaitCommits()
	return time.Since(began)
}

// savedRecord returns the cluster's record as a running member has saved it.
func (c *tutorialChaos) savedRecord() cluster.Record {
	p := c.members[slices.Sorted(maps.Keys(c.members))[0]]
	store, err := statedir.OpenStore(p.state)
	p.must(err)
	return store.Load()
}

// awaitSynchronous waits until a failover relies on so many standbys. Before that, it would rightly be refused.
func (c *tutorialChaos) awaitSynchronous(standbys int) {
	c.Helper()
	c.await(fmt.Sprint(standbys, " synchronous standbys"), func() bool {
		r := c.savedRecord()
		set := r.Synchronous
		return r.Journal == nil && len(set.Members) == standbys && set.Others == 0 && !slices.Contains(set.Members, r.Primary)
	})
}

func (c *tutorialChaos) awaitHealing() {
	c.Helper()
	c.awaitHealthy()
	c.awaitSynchronous(2)
}
