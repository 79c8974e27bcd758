package recovery

import (
	"errors"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestFindDivergence(t *testing.T) {
	t.Parallel()
	at := func(pairs ...uint64) (all []cluster.Ancestor) {
		for i := 0; i < len(pairs); i += 2 {
			all = append(all, cluster.Ancestor{Timeline: cluster.Timeline(pairs[i]), Switch: cluster.LSN(pairs[i+1])})
		}
		return all
	}
	for _, c := range []struct {
		name          string
		theirs, own   []cluster.Ancestor // The last entry is the end of the WAL.
		fork, ownFrom cluster.LSN
		bytes         uint64
	}{
		{"part of the primary's", at(1, 0x900), at(1, 0x400), 0x400, 0x400, 0},
		{"ahead of it", at(1, 0x400), at(1, 0x900), 0x400, 0x400, 0x500},
		{"an old primary", at(1, 0x400, 2, 0x600), at(1, 0x700), 0x400, 0x400, 0x300},
		{"ends where it was left", at(1, 0x400, 2, 0x600), at(1, 0x400), 0x400, 0x400, 0},
		{"promoted by hand", at(1, 0x900), at(1, 0x400, 2, 0x600), 0x400, 0x400, 0x200},
		{"both promoted", at(1, 0x300, 3, 0x900), at(1, 0x400, 2, 0x600), 0x300, 0x400, 0x300},
		{"one number, two branches", at(1, 0x300, 2, 0x900), at(1, 0x400, 2, 0x600), 0x300, 0x400, 0x300},
	} {
		last, end := c.theirs[len(c.theirs)-1], c.own[len(c.own)-1]
		s := &ServerFacts{Timeline: last.Timeline, Position: last.Switch, History: c.theirs[:len(c.theirs)-1]}
		l := &WALState{Timeline: end.Timeline, End: end.Switch, History: c.own[:len(c.own)-1]}
		if got := findDivergence(s, l); got != (divergence{c.fork, c.ownFrom, c.bytes}) {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestDescribeCommits(t *testing.T) {
	t.Parallel()
	many := host.Commits{IDs: []uint32{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, LastTimeText: "now"}
	for want, c := range map[string]host.Commits{
		"0 committed transactions":                                                       {Complete: true},
		"1 committed transaction (740), the last at now":                                 {IDs: []uint32{740}, LastTimeText: "now", Complete: true},
		"at least 11 committed transactions (1 2 3 4 5 6 7 8 9 10 ...), the last at now": many,
	} {
		if got := describeCommits(c, nil); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	if got := describeCommits(host.Commits{}, errors.New("no such file")); got != "an unknown number of transactions: no such file" {
		t.Error(got)
	}
}

// TestExamineLoss checks what the WAL of a crashed primary proves about failovers at several positions.
func TestExamineLoss(t *testing.T) {
	t.Parallel()
	db := pgtest.Cluster(t, 0, pgtest.WithSetting("autovacuum", "off"), pgtest.WithSetting("max_prepared_transactions", "1"))
	after := func(statement string) (at cluster.LSN) {
		db.Exec(0, statement)
		if err := db.Conn(0).QueryRow(t.Context(), "SELECT (pg_current_wal_insert_lsn() - '0/0')::int8").Scan(&at); err != nil {
			t.Fatal(err)
		}
		return at
	}
	beforeCommit := after("CREATE TABLE t (n int)")
	beforePrepare := after("INSERT INTO t VALUES (1)")
	beforeCheckpoint := after("BEGIN; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'p'")
	reached := after("CHECKPOINT")
	db.Kill(0)
	p := jobPlan{instance: db.Instance(0), facts: Facts{Target: &Target{}}}
	if err := inspectWAL(t.Context(), p.instance, db.Node(0).DataDirectory, p.facts.Target); err != nil {
		t.Fatal(err)
	}
	l := p.facts.Target.WAL
	end, err := p.instance.ExactEnd(t.Context(), l.Timeline, l.End)
	if err != nil || end < l.End || end > reached+1000 {
		t.Fatalf("the WAL ends at %s, %v; the last insert position was %s", end, err, reached)
	}
	for fork, want := range map[cluster.LSN]cluster.Loss{beforeCommit: cluster.LostCommits, beforePrepare: cluster.LossUnknown,
		beforeCheckpoint: cluster.LostNothing, end: cluster.LostNothing, end + 8: cluster.LossUnknown} {
		p.facts.PrimaryServer = &ServerFacts{Timeline: l.Timeline + 1, History: []cluster.Ancestor{{Timeline: l.Timeline, Switch: fork}}}
		p.facts.Switches = []cluster.Switch{{EndedEpoch: 4, LSN: fork, Timeline: l.Timeline, Cause: cluster.Cause{Kind: "failover", To: 1}}}
		if got := p.examineLoss(t.Context()); got.loss != want || got.epoch != 4 || (got.lost.Commits == 1) != (fork == beforeCommit) {
			t.Errorf("a failover at %s, with WAL up to %s: got %+v, want %q", fork, end, got, want)
		}
		p.facts.Switches[0].Cause.Kind = "outside"
		if got := p.examineLoss(t.Context()).loss; got != want {
			t.Errorf("a promotion outside pgherd at %s: got %q, want %q", fork, got, want)
		}
		p.facts.Switches[0].Cause.From = 2
		if got := p.examineLoss(t.Context()).loss; got != cluster.LossUnknown {
			t.Errorf("the WAL of another node than the old primary proves %q", got)
		}
	}
}
