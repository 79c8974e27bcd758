package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// refusalGenerator generates pipelines of reads, some of which a standby refuses.
type refusalGenerator struct {
	*rand.Rand
	shapes  int
	known   map[string]string // known maps statement names to their SQL.
	batches int               // batches is the number of batches in the pipeline.
	history []string
}

const failing = "select 1/0"

// refused returns a query that a standby refuses. Each has a new shape, because pgherd does not send a
// refused shape to a standby again.
func (d *refusalGenerator) refused() string {
	d.shapes++
	return fmt.Sprintf("select %d <~> %d as n%d", d.IntN(10), d.IntN(10), d.shapes)
}

func (d *refusalGenerator) statement() string {
	switch d.IntN(6) {
	case 0:
		return d.refused()
	case 1:
		return failing
	case 2:
		return "select repeat('x', 50)"
	}
	return fmt.Sprintf("select %d", d.IntN(1000))
}

func (d *refusalGenerator) record(text string, frames ...[]byte) []byte {
	d.history = append(d.history, text)
	return concat(frames...)
}

// head returns the start of a batch. These messages cannot fail, so their changes to statement names
// are never skipped.
func (d *refusalGenerator) head() []byte {
	sql, name := d.statement(), []string{"", "", "a", "b"}[d.IntN(4)]
	_, known := d.known[name]
	switch {
	case name == "" && d.IntN(3) == 0: // Prepare the unnamed statement for the next batch.
		d.batches++
		d.known[""] = d.refused()
		return d.record(`Parse "", Sync: `+d.known[""], mParse("", d.known[""]), mSync())
	case name != "" && known:
		delete(d.known, name)
		return d.record("Close "+name, mClose('S', name))
	}
	d.known[name] = sql
	return d.record(fmt.Sprintf("Parse %q: %s", name, sql), mParse(name, sql))
}

// use returns messages that use a statement, which may not exist. If they will fail, last is set and
// they must end the batch.
func (d *refusalGenerator) use() (frames []byte, last bool) {
	name := []string{"", "a", "b"}[d.IntN(3)]
	sql, known := d.known[name]
	if d.IntN(4) == 0 {
		return d.record(fmt.Sprintf("Describe %q", name), mDescribe('S', name)), !known
	}
	return d.record(fmt.Sprintf("Bind %q, Execute", name), mBind("", name), mExecute("", 0)), !known || sql == failing
}

func (d *refusalGenerator) batch() (all []byte) {
	d.batches++
	if d.IntN(4) == 0 {
		sql := d.statement()
		delete(d.known, "")
		return d.record("Query "+sql, mQuery(sql))
	}
	if d.IntN(3) > 0 {
		all = d.head()
	}
	for range d.IntN(5) {
		frames, last := d.use()
		all = append(all, frames...)
		if last {
			break
		}
	}
	return append(all, d.record("Sync", mSync())...)
}

// TestRandomRefusals checks that a pipeline gets the same replies as from PostgreSQL, whatever the
// standby refuses and whenever its connection is lost. The replies are small enough to arrive in one
// read.
func TestRandomRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth, s.pools.Size, s.loops = config.AuthTrust, 3, 2 })
	mustExec(t, r.cluster.Conn(0), refusedSchema)
	r.awaitCaughtUp()
	seed := pgtest.Seed(t)
	gen := &refusalGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), known: map[string]string{}}
	through, direct := r.raw(), r.direct()
	standby := r.cluster.Conn(1)
	before := r.server.Selects(1)
	for round := range pgtest.Rounds(200, 400) {
		gen.history, gen.batches = gen.history[:0], 0
		var send []byte
		for range 1 + gen.IntN(6) {
			send = append(send, gen.batch()...)
		}
		if round%20 == 0 { // The backends may end before or after the batches reach them.
			mustExec(t, standby, `select count(pg_terminate_backend(pid)) from pg_stat_activity
				where usename = 'bench' and datname = 'bench' and application_name = '' and pid <> pg_backend_pid()`)
		}
		through.send(send)
		direct.send(send)
		if round%20 == 10 {
			r.server.DisconnectNode(1)
		}
		if got, want := through.replies(gen.batches), direct.replies(gen.batches); got != want {
			t.Fatalf("got  %s\nwant %s\nof\n%s", got, want, strings.Join(gen.history, "\n"))
		}
	}
	if n := r.server.Selects(1) - before; n < 200 {
		t.Errorf("the standby was asked %d times, want 200 at least", n)
	}
}
