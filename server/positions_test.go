package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// positionRig has a standby, one connection in each pool, and polls that the test can stop.
type positionRig struct {
	*rig
	writer *rawClient
	value  int
}

const readCounter = "select n, standby from counter, place"

func newPositionRig(t *testing.T) *positionRig {
	r := &positionRig{rig: standbyRig(t, withPoolSize(1))}
	r.cluster.Exec(0, "create table counter as select 0 as n")
	r.writer = r.raw()
	return r
}

// withoutPolls runs f while the standby's last poll shows that it has caught up, and no further one is made.
func (r *positionRig) withoutPolls(f func(write func())) {
	r.reconfigure(waitForStandby)
	r.writer.do(fmt.Sprintf("update counter set n = %d", r.value), "C:UPDATE_1 Z:I")
	r.awaitCaughtUp()
	caughtUp := time.Now()
	await(r.T, func() bool {
		return r.topology.Position(1).Load().Began.After(caughtUp) && r.topology.LastPrimarySample().Began.After(caughtUp)
	})
	r.writer.do(readCounter, r.answer(true)+" Z:I")
	r.polling.Lock()
	defer r.polling.Unlock()
	r.reconfigure(func(c *rigConfig) { c.Routing.CatchupWait = 200 * time.Millisecond })
	r.topology.SetVisibility(1, cluster.Visibility{Epoch: r.topology.Current().Epoch, Until: time.Now().Add(time.Hour)})
	f(func() {
		r.value++
		r.writer.do(fmt.Sprintf("update counter set n = %d", r.value), "C:UPDATE_1 Z:I")
		await(r.T, func() bool { return r.server.cluster.writes.Settled(r.server.cluster.writes.Newest()) })
	})
}

// answer returns the reply to readCounter after the last write.
func (r *positionRig) answer(onStandby bool) string {
	return fmt.Sprintf("T D:%d,%c C:SELECT_1", r.value, map[bool]rune{true: 't', false: 'f'}[onStandby])
}

// pauseReplay stops the standby's replay without a poll noticing, and returns the function that resumes it.
func (r *positionRig) pauseReplay() func() {
	r.cluster.Exec(1, "select pg_wal_replay_pause()")
	return func() { r.cluster.Exec(1, "select pg_wal_replay_resume()") }
}

// standbyBackend returns the process ID of the pool's connection to the standby, or 0 if there is none.
func (r *positionRig) standbyBackend() int {
	servers, err := r.server.Servers(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	for _, server := range servers {
		if server.Node == 1 {
			return int(server.PID)
		}
	}
	return 0
}

// TestProofDecidesTheNode checks that, without any poll, a standby serves a read exactly if it has replayed the last write.
func TestProofDecidesTheNode(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	for _, c := range []struct {
		name, before, status string
		request              []byte
		prefix               string
	}{
		{"a query", "", "I", mQuery(readCounter), ""},
		{"a prepared statement", "", "I", concat(mParse("s", readCounter), mBind("", "s"), mDescribe('P', ""), mExecute("", 0), mSync()), "1 2 "},
		{"a transaction", "begin", "T", mQuery(readCounter), ""},
		{"one snapshot", "begin isolation level repeatable read read only", "T", mQuery(readCounter), ""},
		{"one snapshot by default", "set default_transaction_isolation = 'repeatable read'", "I", mQuery(readCounter), ""},
		{"a later read in a transaction", "begin|" + readCounter, "T", mQuery(readCounter), ""},
		{"after SET LOCAL", "begin read only|set local work_mem = '2MB'", "T", mQuery(readCounter), ""},
	} {
		read := func(replays bool) (onStandby bool) {
			r.withoutPolls(func(write func()) {
				reader := r.raw()
				defer reader.conn.Close()
				for statement := range strings.SplitSeq(c.before, "|") {
					reader.send(mQuery(statement))
					reader.until('Z')
				}
				if !replays {
					defer r.pauseReplay()()
				}
				write()
				if strings.HasPrefix(c.before, "set") { // What the session has seen on the primary needs a position too.
					reader.do("update t set a = a", "C:UPDATE_0 Z:I")
				}
				if replays {
					r.awaitCaughtUp()
				}
				reader.send(c.request)
				got := reader.until('Z')
				if onStandby = strings.Contains(got, ",t "); got != c.prefix+r.answer(onStandby)+" Z:"+c.status {
					t.Fatalf("%s: got %s after writing %d", c.name, got, r.value)
				}
			})
			return onStandby
		}
		await(t, func() bool { return read(true) }) // The primary's background processes may add WAL that is flushed late.
		if read(false) {
			t.Errorf("%s: a paused standby has served the read", c.name)
		}
	}
}

// TestTerminatedBehindProof checks that a read which an administrator ends after its proof does not run again.
func TestTerminatedBehindProof(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	const read = "select pg_sleep(5) from counter"
	const sleeping = " > 0 from pg_stat_activity where wait_event = 'PgSleep'"
	primary, standby := r.cluster.Conn(0), r.cluster.Conn(1)
	for want, request := range map[string][]byte{"T E:57P01 Z:I": mQuery(read), "1 2 E:57P01 Z:I": concat(mUnnamed(read), mSync())} {
		await(t, func() bool { // Late WAL may fail the proof, and the read then rightly succeeds on the primary.
			got, terminated := "", false
			r.withoutPolls(func(write func()) {
				reader := r.raw()
				defer reader.conn.Close()
				write()
				r.awaitCaughtUp()
				reader.send(request)
				await(t, func() bool {
					terminated = query[bool](t, standby, "select count(pg_terminate_backend(pid))"+sleeping)
					return terminated || query[bool](t, primary, "select count(*)"+sleeping)
				})
				got = reader.until('Z')
			})
			if terminated && got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
			return terminated
		})
	}
}

// TestFailedProofIsNotNoticed checks that a failed proof costs no connection, and that the client keeps its statements.
func TestFailedProofIsNotNoticed(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	reader := r.raw()
	standby := r.cluster.Conn(1)
	reader.send(mParse("", readCounter), mSync())
	reader.want(1, "1 Z:I")
	for range 2 {
		await(t, func() (kept bool) { // On a busy host, pgherd may give up waiting for the discarded reply.
			r.withoutPolls(func(write func()) {
				before := r.standbyBackend()
				defer r.pauseReplay()()
				write()
				reader.send(mBind("", ""), mDescribe('P', ""), mExecute("", 0), mSync(), mBind("", ""), mDescribe('P', ""), mExecute("", 0), mSync())
				reader.want(2, "2 "+r.answer(false)+" Z:I 2 "+r.answer(false)+" Z:I")
				kept = before != 0 && r.standbyBackend() == before
			})
			return kept
		})
	}

	attempts := 0
	await(t, func() (kept bool) { // The read prepares a statement, which must work on the same connection afterwards.
		attempts++
		name, before := fmt.Sprint("s", attempts), 0
		execute := concat(mBind("", name), mDescribe('P', ""), mExecute("", 0), mSync())
		r.withoutPolls(func(write func()) {
			before = r.standbyBackend()
			defer r.pauseReplay()()
			write()
			reader.send(mParse(name, readCounter+" as "+name), execute)
			reader.want(1, "1 2 "+r.answer(false)+" Z:I")
		})
		await(t, func() bool {
			reader.send(execute)
			return reader.until('Z') == "2 "+r.answer(true)+" Z:I"
		})
		return before != 0 && query[bool](t, standby, "select query like '% as ' || $2 from pg_stat_activity where pid = $1 union all select false", before, name)
	})

	reader.do("set statement_timeout = '15ms'", "C:SET Z:I") // The proof waits longer.
	await(t, func() (answered bool) {                        // On a busy host, the client's own statements may time out.
		r.withoutPolls(func(write func()) {
			defer r.pauseReplay()()
			write()
			reader.send(mQuery(readCounter))
			got := reader.until('Z')
			if answered = got == r.answer(false)+" Z:I"; !answered && !strings.Contains(got, "E:57014") {
				t.Errorf("with a short statement_timeout: got %s", got)
			}
		})
		return answered
	})
}

// TestAsynchronousCommit checks that the position of a commit covers it before it is flushed.
func TestAsynchronousCommit(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	r.cluster.Exec(0, "alter system set wal_writer_delay = '10s'")
	r.cluster.Reload(0)
	r.withoutPolls(func(func()) {
		for range 3 {
			r.value++
			r.writer.do(fmt.Sprintf("update counter set n = %d where set_config('synchronous_commit', 'off', true) = 'off'", r.value), "C:UPDATE_1 Z:I")
			r.raw().do("select n from counter", fmt.Sprintf("T D:%d C:SELECT_1 Z:I", r.value))
		}
	})
}

// TestChainedCommit checks that the transaction after COMMIT AND CHAIN takes its snapshot with its own first query.
func TestChainedCommit(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	r.withoutPolls(func(func()) {
		r.writer.do("begin isolation level repeatable read", begun)
		r.writer.do("update counter set n = 1", "C:UPDATE_1 Z:T")
		r.writer.do("commit and chain", "C:COMMIT Z:T")
		r.writer.do("set local work_mem = '2MB'", "C:SET Z:T") // The server has then run whatever followed the commit.
		r.cluster.Exec(0, "update counter set n = 2")
		r.writer.do("select n from counter", "T D:2 C:SELECT_1 Z:T")
	})
}

// TestRoleWithoutPositions checks that reads reach the standby by polls if the role may not call the functions, and that
// the servers do not refuse them again and again.
func TestRoleWithoutPositions(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	r.reconfigure(waitForStandby)
	r.cluster.Exec(0, `create role plain login password 'bench'; grant all on counter, place to plain;
		revoke execute on function pg_current_wal_insert_lsn(), pg_stat_get_wal_receiver() from public`)
	r.awaitCaughtUp()
	c := r.connect("user=plain")
	refusals := func(node cluster.NodeID) int {
		return strings.Count(query[string](t, r.cluster.Conn(node), "select pg_read_file($1)", r.cluster.Instance(node).LogFile()), "permission denied")
	}
	for round := range 20 {
		if _, err := c.Exec(t.Context(), "update counter set n = $1", round); err != nil {
			t.Fatal(err)
		}
		if got := query[int](t, c, "select n from counter, place where standby"); got != round {
			t.Fatalf("read %d after writing %d", got, round)
		}
	}
	if primary, standby := refusals(0), refusals(1); primary != 1 || standby > 1 {
		t.Errorf("the primary has logged %d refusals, and the standby %d", primary, standby)
	}
}

// TestCancelOfUnprovenRead checks that a cancel request ends the statement even if it arrives while the proof waits, or
// while the standby runs the read in vain.
func TestCancelOfUnprovenRead(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	for _, delay := range []time.Duration{maxProofWait / 4, maxProofWait + maxUnprovenTime/2} {
		r.withoutPolls(func(write func()) {
			c := r.connect()
			defer r.pauseReplay()()
			write()
			ended := make(chan error)
			go func() {
				_, err := c.Exec(t.Context(), "select pg_sleep(600)")
				ended <- err
			}()
			r.awaitExchange(func(u *exchange) bool { return u.pipeline.ClientWaiting() })
			time.Sleep(delay) // The result must be the same whenever the request arrives.
			if err := c.PgConn().CancelRequest(t.Context()); err != nil {
				t.Fatal(err)
			}
			select {
			case err := <-ended:
				if code(err) != "57014" {
					t.Errorf("after %v: got %v", delay, err)
				}
			case <-time.After(testTimeout):
				t.Fatalf("after %v: the cancel request was lost", delay)
			}
		})
	}
}

// TestSettingsBeforeRead checks that a read is fresh although its transaction has begun on a standby with a statement that
// needs no data.
func TestSettingsBeforeRead(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	const set = "select set_config('app.tenant', '1', true)"
	for _, c := range []struct {
		begin string
		first []byte
	}{
		{"begin", mQuery(set)},
		{"begin", concat(mParse("", set), mSync())},
		{"begin isolation level repeatable read read only", mQuery(set)}, // It takes the snapshot.
	} {
		r.writer = r.raw("options", "-c pgherd.consistency=session")
		r.withoutPolls(func(write func()) {
			defer r.pauseReplay()()
			write()
			r.writer.do(c.begin, begun)
			r.writer.send(c.first)
			r.writer.until('Z')
			r.writer.do(readCounter, r.answer(false)+" Z:T")
			r.writer.do("commit", committed)
		})
	}
}
