package server

import (
	"maps"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

// This file has the helpers that compare the replies of pgherd with those of PostgreSQL.

// clientPair is two clients that send the same requests, one directly to a node and one through pgherd.
type clientPair struct {
	direct, pooled *rawClient
	status         byte
	mayBePinned    bool // mayBePinned is set if the session may keep its connection between transactions.
	name           string
	log            *[]string // log is shared by all pairs that may share a server connection.
}

func (w *clientPair) step(t *testing.T, text string, send []byte) {
	t.Helper()
	*w.log = append(*w.log, w.name+text)
	w.direct.send(send)
	want := w.direct.until('Z')
	w.pooled.send(send)
	got := w.pooled.until('Z')
	// A statement that can no longer be prepared fails at Bind instead of Execute. If EXECUTE refers to
	// it, it fails at Parse.
	got, want = strings.ReplaceAll(got, "2 E:", "E:"), strings.ReplaceAll(want, "2 E:", "E:")
	if strings.Contains(text, "execute") {
		got, want = strings.ReplaceAll(got, "1 E:", "E:"), strings.ReplaceAll(want, "1 E:", "E:")
	}
	if w.status == 'E' { // pgherd learns that a function deallocated a statement only when the transaction ends.
		got, want = strings.ReplaceAll(got, "E:26000", "E:25P02"), strings.ReplaceAll(want, "E:26000", "E:25P02")
	}
	if _, reported := w.direct.params["in_hot_standby"]; !reported {
		delete(w.pooled.params, "in_hot_standby") // pgherd reports it even where PostgreSQL 13 does not
	}
	if !repliesMatch(got, want) || !maps.Equal(w.direct.params, w.pooled.params) {
		t.Fatalf("%s\nfrom the node: %s\n%v\nfrom pgherd:   %s\n%v", strings.Join((*w.log)[max(0, len(*w.log)-150):], "\n"), want, w.direct.params, got, w.pooled.params)
	}
	w.status = want[len(want)-1]
	for _, word := range []string{"lock", "cursor", "listen", "temp", "prepare", "bind", "execute", "setseed", "enter_any"} {
		w.mayBePinned = w.mayBePinned || strings.Contains(text, word)
	}
	if text == "discard all" && strings.HasPrefix(want, "C:") {
		w.mayBePinned = false
	}
}

func newClientPair(r *rig, database string, options []string) *clientPair {
	return newClientPairOn(r, r.cluster.Node(0), "bench", database, options)
}

// newClientPairOn returns a pair whose clients can use different databases or nodes, so that they do
// not block each other.
func newClientPairOn(r *rig, reference cluster.Node, pooled, direct string, options []string) *clientPair {
	secret, _ := r.server.auth.Users().ServerSecret("bench")
	node := &rig{T: r.T, addr: reference.Address()}
	w := &clientPair{direct: node.dialRaw(), pooled: r.dialRaw(), status: 'I', log: new([]string)}
	w.direct.login("bench", secret, direct, options...)
	w.pooled.send(wire.AppendStartup(nil, append([]string{"user", "bench", "database", pooled}, options...)...))
	w.pooled.until('Z')
	return w
}

// execInBothDatabases runs sql in the database of the direct clients and in that of the pooled clients.
func (r *rig) execInBothDatabases(sql string) {
	r.Helper()
	for _, database := range []string{"bench", "own"} {
		conn, err := r.cluster.Connect(r.Context(), 0, database)
		if err != nil {
			r.Fatal(err)
		}
		mustExec(r.T, conn, sql)
		conn.Close(r.Context())
	}
}

type step struct {
	send []byte
	want string // want describes the expected frames.
}

func sendWhole(c *rawClient, b []byte) { c.send(b) }

func sendBytewise(c *rawClient, b []byte) {
	for i := range b {
		c.send(b[i : i+1])
	}
}

// queries returns a Query for each part of a script.
func queries(script string) (batches [][]byte) {
	for sql := range strings.SplitSeq(script, " | ") {
		batches = append(batches, mQuery(sql))
	}
	return batches
}

// compareSteps sends each step through pgherd and directly to the node, and compares the replies.
func compareSteps(t *testing.T, name string, w *clientPair, steps [][]byte) {
	defer w.pooled.send(mTerminate())
	for i, send := range steps {
		w.pooled.send(send)
		w.direct.send(send)
		n := countBatches(send)
		if got, want := w.pooled.replies(n), w.direct.replies(n); got != want {
			t.Errorf("%s, step %d\ngot  %s\nwant %s", name, i, got, want)
		}
	}
}

// countBatches returns the number of ReadyForQuery replies to expect. It assumes that a Query within an
// extended protocol batch is skipped.
func countBatches(b []byte) (n int) {
	for begins := true; len(b) > 0; {
		typ, size := wire.Peek(b)
		if begins = typ == wire.Sync || (typ == wire.Query && begins); begins {
			n++
		}
		b = b[size:]
	}
	return n
}
