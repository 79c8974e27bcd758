package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// fleetConfigs rewrites the node lists in the configuration files of a fleet's members.
type fleetConfigs struct {
	*fleetRig
	text  map[string]string // text has each member's original file.
	list  map[string]string // list has the node list within each original file.
	nodes map[string][]string
}

func (f *fleetRig) files() *fleetConfigs {
	f.Helper()
	w := &fleetConfigs{fleetRig: f, text: map[string]string{}, list: map[string]string{}, nodes: map[string][]string{}}
	for _, name := range f.names {
		data, err := os.ReadFile(f.all[name].config)
		f.all[name].must(err)
		w.text[name] = string(data)
		for line := range strings.Lines(w.text[name]) {
			if strings.HasPrefix(line, "  - {host: ") {
				w.list[name] += line
				w.nodes[name] = append(w.nodes[name], line)
			}
		}
	}
	return w
}

// writeNodes writes a member's file with only the given nodes.
func (w *fleetConfigs) writeNodes(name string, nodes ...cluster.NodeID) {
	w.Helper()
	var list string
	for _, i := range nodes {
		list += w.nodes[name][i]
	}
	w.all[name].write(w.all[name].config, strings.Replace(w.text[name], w.list[name], list, 1))
}

// expect runs a console command on a member, and asserts that it succeeds and prints want.
func (f *fleetRig) expect(name, command, want string) {
	f.Helper()
	if out, err := f.members[name].psql("pgpool", command); err != nil || !strings.Contains(out, want) {
		f.Errorf("%s on %s: %v, without %q:\n%s", command, name, err, want, out)
	}
}

// awaitNodes waits until every member reports the given nodes and statuses, such as "0 up, 2 up".
func (f *fleetRig) awaitNodes(numbers string) {
	f.Helper()
	f.await("nodes "+numbers+" to be in use everywhere", func() bool {
		for _, p := range f.members {
			if out, _ := p.psql("pgpool", "SELECT string_agg(node_id || ' ' || status, ', ' ORDER BY node_id) FROM pool_nodes"); strings.TrimSpace(out) != numbers {
				return false
			}
		}
		return true
	})
}

// TestFleetNodes checks that reloads, on one member after another or on all at once, remove a node and
// add it again while clients write. The members must agree on the node numbers regardless of the order
// in their files and of restarts, and the next leader must keep the same nodes.
func TestFleetNodes(t *testing.T) {
	pgtest.Timed(t)
	t.Parallel()
	f := startFleet(t, 2, "local", "a", "b", "c")
	f.cluster.Exec(0, "CREATE TABLE written (member text)")
	f.awaitHealthy()
	w, lead := f.files(), f.leader()
	others := f.without(lead)
	pause, errs := f.writeDuring("while a node leaves and comes back", f.without(others[0]), func() {
		for i, name := range []string{lead, others[0], others[1]} {
			w.writeNodes(name, 2, 0)
			want := "not changed yet: the files of these members must have the same node list"
			if i == 2 {
				want = "nodes.1: removed"
			}
			f.expect(name, "RELOAD", want)
		}
		f.awaitNodes("0 up, 2 up")
		f.members[others[0]].signal(syscall.SIGTERM)
		<-f.members[others[0]].ended
		f.launch(others[0])
		f.awaitNodes("0 up, 2 up")
		for _, name := range f.names {
			w.writeNodes(name, 0, 2, 1)
		}
		f.expect(others[0], "RELOAD ON ALL MEMBERS", "nodes.1: added")
		f.awaitNodes("0 up, 1 up, 2 up")
	})
	pgtest.Measured(t, "a change of nodes", pause, time.Second)
	if len(errs) > 0 {
		t.Errorf("a change of nodes: clients got the errors %q", errs)
	}

	for _, name := range f.names {
		w.writeNodes(name, 1, 2)
	}
	f.expect(lead, "RELOAD ON ALL MEMBERS", "not changed yet: cannot remove node 0: it is the primary")
	f.awaitHealthy()
	f.expect(others[1], "PROMOTE NODE 2", "node 2 is the primary")
	f.awaitNodes("1 up, 2 up")

	f.kill(lead)
	pause, errs = f.writeDuring("without the leader", others, func() { f.leader() })
	pgtest.Measured(t, "the leader died after a change of nodes", pause, 2*time.Second)
	if len(errs) > 0 {
		t.Errorf("the leader died after a change of nodes: clients got the errors %q", errs)
	}
	f.expect(others[0], "PROMOTE NODE 1", "node 1 is the primary")
	f.all[lead].awaitExit()
	f.launch(lead)
	f.awaitNodes("1 up, 2 up")
}
