package catalog

import (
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
				k.addDDL(now, sqlparse.SideEffects{})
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

// TestTrustExpires checks that one session checks the catalog when that is due, that all do when it is
// overdue, and that the snapshot proves nothing from then on.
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
	}{{minCheckInterval / 2, true, false}, {minCheckInterval, true, true}, {minCheckInterval, true, false}, {2 * minCheckInterval, false, true}, {time.Hour, false, true}} {
		if now := start.Add(step.after); e.Trusted(0, now) != step.trusted || e.ClaimCheck(0, now) != step.claim {
			t.Errorf("after %v: want %+v", step.after, step)
		}
	}
	if e.Trusted(1, start) || !e.ClaimCheck(1, start) {
		t.Error("a node that was never checked is trusted")
	}
	check.Sent = start.Add(time.Hour)
	if e.Report(check); !e.Trusted(0, check.Sent) || e.Version() != version {
		t.Error("a check that agrees must restore the trust, and keep the version")
	}
	check.Fingerprint.Relations = "2"
	check.Sent = check.Sent.Add(time.Second)
	if e.Report(check); e.Trusted(0, check.Sent) || e.Version() == version {
		t.Error("a check that differs must end the trust, and change the version")
	}
}
