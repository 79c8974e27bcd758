package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// product is how the test uses a program that is installed and running.
type product struct {
	browse func(n int) error       // browse shows the nth page, in any order.
	store  func(word string) error // store returns nil once the program has confirmed a new record.
	find   func(word string) error // find returns errAbsent if the program says that it has no such record.
	queues bool                    // queues is set if the program confirms a record before it writes it.
}

var errAbsent = errors.New("the record is missing")

// TestProducts installs unmodified programs through pgherd, and uses them during a switchover and a crash of the primary.
// Each then does the same through a fleet, whose members are also restarted.
func TestProducts(t *testing.T) {
	root := os.Getenv("PGHERD_TEST_PRODUCTS")
	if root == "" {
		t.Skip("make products runs this test")
	}
	for _, c := range []struct {
		name    string
		install func(*site) product
		onLost  string
	}{
		{"Gitea", installGitea, "error"},
		{"Zabbix", installZabbix, "disconnect"},
		{"MediaWiki", installMediaWiki, "error"},
		{"PostGraphile", installPostGraphile, "error"},
		{"PowerDNS", installPowerDNS, "error"},
		{"DAViCal", installDAViCal, "error"},
	} {
		for _, through := range []string{"Alone", "InFleet"} {
			t.Run(c.name+through, func(t *testing.T) {
				s := newSite(t, root, c.onLost, through == "InFleet")
				v := &visitors{site: s, product: c.install(s), seed: pgtest.Seed(t)}
				v.expectNoError("the first visits", func() { v.awaitRequests(60) })
				if s.fleet == nil {
					v.checkCost()
				} else {
					v.expectNoError("the restart of all members", v.restartMembers)
				}
				v.expectNoError("a switchover", func() { s.mustPSQL("pgpool", "PROMOTE NODE 1") })
				v.checkFailover()
			})
		}
	}
}

func (v *visitors) restartMembers() {
	for _, name := range v.fleet.names {
		v.fleet.takeOver(name)
		v.awaitRequests(10)
	}
}

const visitorCount = 3

// visitors are the users of a small site. Every tenth request stores a record and reads it back.
type visitors struct {
	*site
	product
	seed     uint64
	requests atomic.Int64

	mu        sync.Mutex // mu guards the fields below.
	confirmed []string
	failures  []error
}

// during lets the visitors work before, during and after an event, and returns the errors that they got.
func (v *visitors) during(event func()) (failures []error) {
	var running sync.WaitGroup
	var stop atomic.Bool
	defer func() {
		stop.Store(true)
		running.Wait()
		failures, v.failures = v.failures, nil
	}()
	for i := range uint64(visitorCount) {
		running.Go(func() {
			for random := rand.New(rand.NewPCG(v.seed, i)); !stop.Load(); {
				if err := v.visit(int(v.requests.Add(1))); err != nil {
					v.mu.Lock()
					v.failures = append(v.failures, err)
					v.mu.Unlock()
				}
				time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond) // The visitor reads the page.
			}
		})
	}
	v.awaitRequests(20)
	event()
	v.awaitRequests(40)
	return nil
}

func (v *visitors) awaitRequests(n int64) {
	end := v.requests.Load() + n
	pgtest.Await(v, 5*time.Minute, "the visitors to be served", func() bool { return v.requests.Load() >= end })
}

func (v *visitors) visit(n int) error {
	if n%10 != 0 {
		return v.browse(n)
	}
	word := fmt.Sprintf("word%06d", n)
	if err := v.store(word); err != nil {
		return err
	}
	v.mu.Lock()
	v.confirmed = append(v.confirmed, word)
	v.mu.Unlock()
	if v.queues {
		return nil
	}
	err := v.find(word)
	if errors.Is(err, errAbsent) {
		v.Errorf("a stale read of %s: %v", word, err)
	}
	return err
}

func (v *visitors) expectNoError(what string, event func()) {
	v.tap.takeErrors()
	if failures, errs := v.during(event), v.tap.takeErrors(); len(failures)+len(errs) > 0 {
		v.Fatalf("%s caused %d failed requests %.300q and %d SQL errors %q", what, len(failures), failures[:min(3, len(failures))], len(errs), errs[:min(3, len(errs))])
	}
}

var (
	tableRead = regexp.MustCompile(`(?is)^[\s(]*(select|with)\b.*\bfrom\b`)
	notARead  = regexp.MustCompile(`(?is)pg_catalog\.|insert into|delete from|update \S+\s+set`)
)

// checkCost compares what the program has sent with what the nodes have run for its roles.
func (v *visitors) checkCost() {
	for id := range cluster.NodeID(siteNodes) {
		v.cluster.Exec(id, "SELECT pg_stat_statements_reset()")
	}
	before := v.tap.statements.Load()
	v.expectNoError("ordinary use", func() { v.awaitRequests(200) })
	sent, ran, reads, onStandbys := v.tap.statements.Load()-before, int64(0), int64(0), int64(0)
	var frequent strings.Builder
	for id := range cluster.NodeID(siteNodes) {
		// FROM ONLY marks PostgreSQL's own checks of deferred foreign keys.
		rows, _ := v.cluster.Conn(id).Query(v.Context(), `SELECT calls, query FROM pg_stat_statements
			WHERE userid <> 'bench'::regrole AND query NOT LIKE '%FROM ONLY%' ORDER BY calls DESC`)
		var calls int64
		var query string
		if _, err := pgx.ForEachRow(rows, []any{&calls, &query}, func() error {
			ran += calls
			if tableRead.MatchString(query) && !notARead.MatchString(query) {
				reads += calls
				if id != 0 {
					onStandbys += calls
				}
			}
			if calls > sent/100 {
				fmt.Fprintf(&frequent, "node %d: %5d %.120s\n", id, calls, strings.Join(strings.Fields(query), " "))
			}
			return nil
		}); err != nil {
			v.Fatal(err)
		}
	}
	added := float64(ran-sent) / float64(sent)
	v.Logf("the standbys served %d of %d reads, and pgherd added %.2f statements for each of %d", onStandbys, reads, added, sent)
	if reads < 100 || onStandbys*100 < reads*60 || added > 0.5 {
		v.Errorf("want at least 60%% and at most 0.5; the frequent statements and their routes are:\n%s%s", &frequent,
			v.mustPSQL("pgpool", "SELECT calls, standby_share, route, left(query, 100) FROM pool_statements ORDER BY calls DESC LIMIT 20"))
	}
}

// checkFailover crashes node 1, which is the primary by now, in the middle of a request that writes.
func (v *visitors) checkFailover() {
	v.awaitSynchronous()
	failures := v.during(func() {
		v.tap.atNextWrite(v.T, func() { v.cluster.Crash(1) })
		v.awaitAnswer("SELECT node_id <> 1 FROM pool_nodes WHERE role = 'primary' AND status = 'up'", "t")
	})
	v.Logf("the failover caused %d failed requests and the SQL errors %q", len(failures), v.tap.takeErrors())
	if len(failures) > visitorCount {
		v.Errorf("only the requests in progress may fail: %.300q", failures)
	}
	v.expectNoError("the use after the failover", func() {})
	for _, word := range v.confirmed {
		if v.queues {
			v.eventually(func() error { return v.find(word) })
		} else if err := v.find(word); err != nil {
			v.Errorf("%s was confirmed: %v", word, err)
		}
	}
}
