package e2e

import (
	"syscall"
	"testing"
	"time"
)

// TestFleetOperations uses each feature once that works differently in a fleet. The steps share one fleet, because
// starting it costs more than most of them. The long tests of these features also kill members meanwhile.
func TestFleetOperations(t *testing.T) {
	t.Parallel()
	f := startTLSFleet(t)
	f.subtest("page", (*fleetRig).testPageBehindBalancer)
	f.subtest("rules", (*fleetRig).testRules)
	f.subtest("upgrade", (*fleetRig).testUpgrade)
	f.subtest("jobs", (*fleetRig).testJobs)
	f.subtest("lost member", (*fleetRig).testLostMemberReleasesLocks)
}

// followers returns the two members that do not lead.
func (f *fleetRig) followers() (first, second *processRig) {
	names := f.without(f.leader())
	return f.members[names[0]], f.members[names[1]]
}

// testRules cancels and blocks a statement on another member than the one that runs it.
func (f *fleetRig) testRules() {
	console, other := f.followers()
	conn := other.mustConnect("bench")
	other.exec(conn, "SET pgherd.route = 'primary'") // startRunaway looks for the backend there.
	id, ended := other.startRunaway(conn)
	f.await("CANCEL STATEMENT to reach all members", func() bool {
		_, err := console.psql("pgpool", "CANCEL STATEMENT '"+id+"'")
		return err == nil
	})
	other.wantSQLState(<-ended, "57014")
	f.changeRule(console, other, "BLOCK STATEMENT '"+id+"'", "1")
	other.wantBlocked()
	f.changeRule(console, other, "UNBLOCK STATEMENT '"+id+"'", "0")
	other.mustPSQL("bench", "SELECT pg_sleep(0)")
}

// testUpgrade starts a major upgrade on one follower and cancels it on the other. Reads continue, and a write waits.
func (f *fleetRig) testUpgrade() {
	first, second := f.followers()
	first.mustPSQL("bench", createUpgradeTable)
	c := second.newUpgradeClient(0)
	c.beginWrite()()
	first.startUpgrade()
	c.read()
	second.wantRefusal("PROMOTE NODE 1 FORCE", "a major upgrade is in progress")
	finish := c.beginWrite()
	second.mustPSQL("pgpool", "CANCEL UPGRADE")
	finish()
	f.awaitHealthy()
}

// testJobs starts a job on one follower, and waits for it on the other.
func (f *fleetRig) testJobs() {
	first, second := f.followers()
	id := first.startJob("RESTART NODE 1 WITH (background)")
	second.mustPSQL("pgpool", "WAIT JOB "+id)
	second.expect("pgpool", "SELECT state FROM pool_jobs WHERE id = "+id, "succeeded\n")
}

// testLostMemberReleasesLocks checks that the next leader ends the backends of a leader that hangs.
func (f *fleetRig) testLostMemberReleasesLocks() {
	lost, other := f.members[f.leader()], f.members[f.follower()]
	holder, innocent := lost.client(), other.client()
	other.exec(innocent, "BEGIN; SELECT txid_current(); SET LOCAL lock_timeout = '1min'") // The manual promises that.
	lost.exec(holder, "BEGIN; LOCK written; SELECT pg_sleep(2)")
	if !f.isTrue(holder, "SELECT current_setting('tcp_keepalives_idle') = '5'") {
		f.Error("the backend would not notice a failed host")
	}
	lost.signal(syscall.SIGSTOP)
	began := time.Now()
	other.exec(innocent, "LOCK written; COMMIT")
	f.Logf("the lock was released after %v", time.Since(began))
}
