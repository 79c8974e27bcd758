package health

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

type process struct{ stuck, closing bool }

func (p *process) Accepts() bool { return !p.closing }

func (p *process) Alive(context.Context) error {
	if p.stuck {
		return errors.New("stuck")
	}
	return nil
}

// testTopology returns a topology with a primary, a synchronous standby that is 20 MB behind, a standby
// with weight 0, and a standby that is down.
func testTopology() *cluster.Topology {
	nodes := []cluster.Node{{ID: 0, Name: "a", Host: "10.0.0.1", Port: 5432, Weight: 1}, {ID: 1, Name: "b", Host: "10.0.0.2", Port: 5432, Weight: 1},
		{ID: 2, Name: "c", Host: "localhost", Port: 5432}, {ID: 3, Name: "d", Host: "10.0.0.4", Port: 5432, Weight: 1}}
	b := cluster.NewTopology(nodes, time.Now())
	s := b.Current().Clone()
	s.Primary = 0
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Status, n.Role, n.PGUp, n.Timeline, n.ReplicationState, n.SyncState = cluster.Up, cluster.Standby, true, 3, "streaming", "async"
	}
	s.Nodes[0].Role, s.Nodes[0].ReplicationState, s.Nodes[0].SyncState = cluster.Primary, "", ""
	s.Nodes[1].SyncState = "sync"
	s.Nodes[3].Status, s.Nodes[3].PGUp = cluster.Down, false
	b.Publish(s)
	b.RecordSample(0, cluster.Sample{LSN: 50 << 20})
	b.RecordSample(1, cluster.Sample{LSN: 30 << 20})
	return b
}

func request(b *cluster.Topology, p Process, method, path, local string) (int, string) {
	mux := http.NewServeMux()
	Handle(mux, []Cluster{{"default", b}}, p)
	r := httptest.NewRequest(method, path, nil)
	r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(local), Port: 9187}))
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	return w.Code, strings.TrimSpace(w.Body.String())
}

// TestChecks checks that each health check path passes for exactly the expected nodes.
func TestChecks(t *testing.T) {
	b := testTopology()
	// Each value lists the passing nodes; "all" is a request that names no node.
	for path, want := range map[string]string{
		"/": "a all", "/primary": "a all", "/leader": "a all", "/read-write": "a all", "/standby-leader": "",
		"/replica": "b all", "/replica?lag=16MB": "", "/replica?lag=20971520": "b all", "/replica?lag=1GB": "b all",
		"/read-only": "a b all", "/read-only?lag=1kB": "a all", "/sync": "b all", "/async": "", "/quorum": "", "/read-only-sync": "a b all",
		"/read-only-synchronous": "a b all", "/read-only-quorum": "a all", "/standby_leader": "", "/replica?tag_zone=east": "", "/primary?tag_zone=east": "a all",
		"/replica?replication_state=streaming": "b all", "/replica?replication_state=in+archive+recovery": "",
		"/health": "a b c all", "/readiness": "a b c all", "/patroni": "a b c d all",
	} {
		var passed []string
		for _, node := range []string{"a", "b", "c", "d", "all"} {
			query := path
			if node != "all" {
				query = strings.Replace(path+"&node="+node, "&", map[bool]string{true: "&", false: "?"}[strings.Contains(path, "?")], 1)
			}
			if code, _ := request(b, &process{}, "OPTIONS", query, "192.0.2.1"); code == http.StatusOK {
				passed = append(passed, node)
			} else if code != http.StatusServiceUnavailable {
				t.Errorf("%s: %d", query, code)
			}
		}
		if got := strings.Join(passed, " "); got != want {
			t.Errorf("%s passes for %q, want %q", path, got, want)
		}
	}
}

// TestNodeSelection checks that a request refers to the node on whose address it arrived, unless ?node=
// names one by number, host or address.
func TestNodeSelection(t *testing.T) {
	b := testTopology()
	for _, c := range []struct {
		path, local string
		want        int
	}{
		{"/primary", "10.0.0.1", 200}, {"/primary", "10.0.0.2", 503}, {"/replica", "10.0.0.2", 200}, {"/primary", "::ffff:10.0.0.1", 200},
		{"/primary?node=0", "10.0.0.2", 200}, {"/primary?node=10.0.0.1", "", 200}, {"/primary?node=10.0.0.1:5432", "", 200},
		{"/primary", "127.0.0.1", 503}, {"/primary?node=localhost", "", 503}, {"/primary?node=nobody", "", 404}, {"/replica?lag=much", "", 400}, {"/replica?lag=-1", "", 400},
		{"/switchover", "", 404},
	} {
		if code, _ := request(b, &process{}, "GET", c.path, c.local); code != c.want {
			t.Errorf("%s at %s: %d, want %d", c.path, c.local, code, c.want)
		}
	}
}

func TestDocuments(t *testing.T) {
	b := testTopology()
	for path, want := range map[string]string{
		"/replica": `{"name":"b","state":"streaming","role":"replica","timeline":3,"xlog":{"replayed_location":31457280}}`,
		"/primary": `{"name":"a","state":"running","role":"primary","timeline":3,"xlog":{"location":52428800}}`,
		"/cluster": `{"members":[{"name":"a","role":"leader","state":"running","host":"10.0.0.1","port":5432,"timeline":3},` +
			`{"name":"b","role":"sync_standby","state":"streaming","host":"10.0.0.2","port":5432,"timeline":3,"lag":20971520},` +
			`{"name":"c","role":"replica","state":"streaming","host":"localhost","port":5432,"timeline":3,"lag":"unknown"},` +
			`{"name":"d","role":"replica","state":"stopped","host":"10.0.0.4","port":5432,"timeline":3,"lag":"unknown"}]}`,
	} {
		if _, got := request(b, &process{}, "GET", path, ""); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", path, got, want)
		}
	}
}

// TestProcess checks that pgherd is alive while its event loops respond, and ready while it accepts
// clients and has a node for them.
func TestProcess(t *testing.T) {
	up, none := testTopology(), cluster.NewTopology([]cluster.Node{{}}, time.Now())
	for _, c := range []struct {
		path     string
		topology *cluster.Topology
		process  process
		want     int
	}{
		{"/healthz", none, process{}, 200}, {"/healthz", up, process{stuck: true}, 503}, {"/healthz", up, process{closing: true}, 200},
		{"/readyz", up, process{}, 200}, {"/readyz", up, process{closing: true}, 503}, {"/readyz", none, process{}, 503},
	} {
		if code, text := request(c.topology, &c.process, "GET", c.path, ""); code != c.want {
			t.Errorf("%s with %+v: %d %s", c.path, c.process, code, text)
		}
	}
}

// TestMemberWithoutLeaseIsNotReady checks that a fleet member is not ready while it has no lease.
func TestMemberWithoutLeaseIsNotReady(t *testing.T) {
	b := testTopology()
	b.HidePrimary("no leader")
	if code, text := request(b, &process{}, "GET", "/readyz", ""); code != http.StatusServiceUnavailable || !strings.Contains(text, "majority") {
		t.Errorf("%d %s", code, text)
	}
}

// TestClosingProcessFailsChecks checks that a load balancer in front of several pgherd instances avoids
// one that is shutting down.
func TestClosingProcessFailsChecks(t *testing.T) {
	for path, want := range map[string]int{"/primary": http.StatusServiceUnavailable, "/primary?node=a": http.StatusOK} {
		if code, _ := request(testTopology(), &process{closing: true}, "GET", path, "192.0.2.1"); code != want {
			t.Errorf("%s: %d, want %d", path, code, want)
		}
	}
}

// TestChecksAwaitRestart checks that an answer waits for the first health checks, but not for a node that stays silent.
func TestChecksAwaitRestart(t *testing.T) {
	for age, want := range map[time.Duration]int{0: http.StatusOK, time.Minute: http.StatusServiceUnavailable} {
		for _, path := range []string{"/readyz", "/primary"} {
			b := testTopology()
			checked, starting := b.Current().Clone(), b.Current().Clone()
			starting.Primary = cluster.NoNode
			for i := range starting.Nodes {
				starting.Nodes[i] = cluster.NodeState{Node: checked.Nodes[i].Node, Status: cluster.Waiting, Since: time.Now().Add(-age)}
			}
			b.Publish(starting)
			defer time.AfterFunc(age+20*time.Millisecond, func() { b.Publish(checked) }).Stop()
			if got, text := request(b, &process{}, "GET", path, "10.0.0.9"); got != want {
				t.Errorf("%s after %v: %d %s", path, age, got, text)
			}
		}
	}
}
