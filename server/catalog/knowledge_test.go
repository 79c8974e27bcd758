package catalog

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestKnowledge runs scenarios in which each event takes a second. "read a1" is a read that finds the
// fingerprint with the code a and the relations 1, and "read-begins" makes the next read begin earlier than
// it ends. "primary" and "standby" are checks, and "-" is a failure. The result is the kind of snapshot,
// and whether a read is due within a minute.
func TestKnowledge(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]string{
		"":                                         "unknown code, read",
		"read -":                                   "unknown code, read",
		"read a1":                                  "current",
		"read a1, primary a1, standby a1":          "current",
		"read a1, primary b1":                      "unknown code, read",
		"read a1, primary b1, read -":              "unknown code, read",
		"read a1, primary b1, read b1":             "current",
		"read a1, primary a2":                      "unknown relations, read",
		"read a1, primary -":                       "unknown relations, read",
		"read a1, primary -, read a1":              "current",
		"read a1, standby -, read a1, standby -":   "unknown relations, read",
		"read a1, standby b1":                      "unknown relations, read",
		"read b1, standby a1, read b1, standby a1": "current", // The standby lags.

		"read a1, read-begins, primary b1, read a1": "unknown code, read",
		"read a1, read-begins, primary b1, read b1": "current",

		"read a1, ddl":                       "outdated, read",
		"read a1, ddl, primary a1":           "current", // The DDL concerned temporary objects.
		"read a1, ddl, standby a1":           "outdated, read",
		"read a1, ddl, primary b1":           "outdated, read",
		"read a1, ddl, read b1":              "current",
		"read a1, ddl, read -":               "unknown code, read",
		"read a1, read-begins, ddl, read a1": "outdated, read",
		"read-begins, ddl, read a1":          "outdated, read", // Continuous DDL must not keep sessions pinned.
	} {
		k, now, began := knowledge{nodes: map[cluster.NodeID]nodeChecks{}}, time.Unix(1, 0), time.Time{}
		for event := range strings.SplitSeq(events, ", ") {
			now = now.Add(time.Second)
			verb, found, _ := strings.Cut(event, " ")
			check := Check{Primary: verb != "standby", Sent: now}
			if len(found) == 2 {
				check.Fingerprint = Fingerprint{found[:1], found[1:]}
			}
			switch {
			case verb == "standby":
				check.Node = 1
				k.addCheck(check)
			case verb == "primary":
				k.addCheck(check)
			case verb == "ddl":
				k.ddl.add(now, sqlparse.Redefinition{Anything: true})
			case verb == "read-begins":
				began = now
			case verb == "read" && found == "-":
				k.addRead(Reading{}, io.EOF, now, now)
			case verb == "read":
				if !began.IsZero() {
					check.Sent, began = began, time.Time{}
				}
				k.addRead(Reading{Catalog: routing.NewCatalog(&routing.Database{}), Check: check}, nil, check.Sent, now)
			}
		}
		got := "unknown relations"
		switch c := k.snapshot(); {
		case c == k.read.Catalog:
			got = "current"
		case c.HasUnknownCode():
			got = "unknown code"
		case c.Pending():
			got = "outdated"
		}
		if k.nextRead(0).Before(now.Add(time.Minute)) {
			got += ", read"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", events, got, want)
		}
	}
}

// TestTrustExpires checks when a check is due, and that the snapshot proves nothing once it is overdue.
func TestTrustExpires(t *testing.T) {
	t.Parallel()
	e := NewCache(nil, hclog.NewNullLogger()).ForDatabase("db")
	start := time.Now()
	check := Check{Primary: true, Fingerprint: Fingerprint{"a", "1"}, Sent: start}
	e.known.addRead(Reading{Catalog: routing.NewCatalog(&routing.Database{}), Check: check}, nil, start, start)
	e.publishLocked(true)
	version := e.Version()
	for _, step := range []struct {
		after          time.Duration
		trusted, claim bool
	}{{minCheckInterval / 2, true, false}, {minCheckInterval, true, true}, {2 * minCheckInterval, false, true}, {time.Hour, false, true}} {
		if now := start.Add(step.after); e.Trusted(0, now) != step.trusted || e.CheckDue(0, new(cluster.Sample), now) != step.claim {
			t.Errorf("after %v: want %+v", step.after, step)
		}
	}
	if e.Trusted(1, start) || !e.CheckDue(1, new(cluster.Sample), start) {
		t.Error("a node that was never checked is trusted")
	}
	check.Sent = start.Add(time.Hour)
	e.Report(check)
	if !e.Trusted(0, check.Sent) || e.Version() != version {
		t.Error("a check that agrees must restore the trust, and keep the version")
	}
	check.Fingerprint.Relations = "2"
	check.Sent = check.Sent.Add(time.Second)
	e.Report(check)
	if e.Trusted(0, check.Sent) || e.Version() == version {
		t.Error("a check that differs must end the trust, and change the version")
	}
}

// checkedEntry returns an entry whose catalog was read at a time, with checks that take 5 ms.
func checkedEntry(c *Cache, database string, at time.Time) *Entry {
	e := c.ForDatabase(database)
	check := Check{Primary: true, Fingerprint: Fingerprint{"a", "1"}, Sent: at, Took: 5 * time.Millisecond}
	e.known.addRead(Reading{Catalog: routing.NewCatalog(&routing.Database{}), Check: check}, nil, at, at)
	e.publishLocked(true)
	return e
}

// TestQuietNodeNeedsNoCheck checks that polls without a commit stand in for checks, and that no others do.
func TestQuietNodeNeedsNoCheck(t *testing.T) {
	t.Parallel()
	start := time.Now()
	now := start.Add(time.Hour)
	for name, c := range map[string]struct {
		polled cluster.Sample
		due    bool
	}{
		"quiet since before the check": {cluster.Sample{QuietSince: start.Add(-time.Second), Began: now.Add(-time.Second)}, false},
		"a commit after the check":     {cluster.Sample{QuietSince: start.Add(time.Second), Began: now}, true},
		"the polls have stopped":       {cluster.Sample{QuietSince: start.Add(-time.Second), Began: now.Add(-time.Minute)}, true},
		"unknown":                      {cluster.Sample{Began: now}, true},
	} {
		e := checkedEntry(NewCache(nil, hclog.NewNullLogger()), "db", start)
		if e.CheckDue(0, &c.polled, now) != c.due || e.Trusted(0, now) == c.due {
			t.Errorf("%s: want due = %t", name, c.due)
		}
	}
}

// TestCheckBudget lets 100 databases ask for a check every second. The node runs one at a time, for about 1% of the time.
func TestCheckBudget(t *testing.T) {
	t.Parallel()
	const took, seconds = 5 * time.Millisecond, 200
	for why, limit := range map[Urgency]time.Duration{MayRunCode: seconds*time.Second/100 + maxSavedTime + took, OnlyReads: 4 * 100 * took} {
		c, now := NewCache(nil, hclog.NewNullLogger()), time.Now()
		var entries []*Entry
		for i := range 100 {
			entries = append(entries, checkedEntry(c, fmt.Sprint(i), now))
		}
		var spent time.Duration
		for i := range seconds * len(entries) {
			e := entries[i%len(entries)]
			if now = now.Add(10 * time.Millisecond); e.BeginCheck(0, now, now, why) != RunCheck {
				continue
			}
			if other := entries[(i+1)%len(entries)]; other.BeginCheck(0, now, now, Changed) != AwaitCheck {
				t.Fatal("two checks run at once")
			}
			e.Report(Check{Primary: true, Fingerprint: Fingerprint{"a", "1"}, Sent: now, Took: took})
			spent += took
		}
		if spent > limit || spent < limit/4 {
			t.Errorf("urgency %d: the checks took %v, want nearly %v", why, spent, limit)
		}
	}
}

func TestMissingNameCausesOneCheck(t *testing.T) {
	t.Parallel()
	e := checkedEntry(NewCache(nil, hclog.NewNullLogger()), "db", time.Now())
	if !e.IsNewName("f") || e.IsNewName("f") || !e.IsNewName("g") {
		t.Error("each name must be new exactly once")
	}
}

// TestSharedDatabases passes connections from session to session for minutes. One database stays trusted although its
// checks exceed the budget, and many databases together get only one further check a second.
func TestSharedDatabases(t *testing.T) {
	t.Parallel()
	const took, seconds = 30 * time.Millisecond, 200
	for _, count := range []int{1, 100} {
		c, now := NewCache(nil, hclog.NewNullLogger()), time.Now()
		var entries []*Entry
		for i := range count {
			e := checkedEntry(c, fmt.Sprint(i), now)
			e.known.checkTook = took
			entries = append(entries, e)
		}
		var spent time.Duration
		for i := range seconds * 100 {
			e := entries[i%count]
			now = now.Add(10 * time.Millisecond)
			e.NoteHandover(0, now)
			if count == 1 && !e.Trusted(0, now) {
				t.Fatalf("transaction %d needs a reset", i)
			}
			if e.BeginCheck(0, now, now, OnlyReads) == RunCheck {
				e.Report(Check{Primary: true, Fingerprint: Fingerprint{"a", "1"}, Sent: now, Took: took})
				spent += took
			}
		}
		if limit := seconds*(time.Second/checkShare+took) + maxSavedTime + took; spent > limit {
			t.Errorf("the checks of %d databases took %v, want at most %v", count, spent, limit)
		}
	}
}
