package succession

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server"
)

func snapshotOf(hosts ...string) *cluster.Snapshot {
	var nodes []cluster.Node
	for i, host := range hosts {
		nodes = append(nodes, cluster.Node{ID: cluster.NodeID(i), Host: host, Port: 5432})
	}
	return cluster.NewTopology(nodes, time.Now()).Current()
}

// TestTranslation checks each kind of number after node 1 of three has been removed.
func TestTranslation(t *testing.T) {
	t.Parallel()
	const none, former = cluster.NoNode, cluster.FormerNode
	to := translation{theirs: addressesOf(snapshotOf("a", "b", "c")), own: snapshotOf("a", "c")}
	gone := routing.SessionRecord{Standby: none, Seen: true, Shown: true, ShownBy: former}
	for id, want := range map[cluster.NodeID]routing.SessionRecord{
		2: {Standby: 1, Shown: true, ShownBy: 1}, 1: gone, 3: gone, -7: gone, former: gone,
		none: {Standby: none, Shown: true, ShownBy: former},
	} {
		got := routing.SessionRecord{Standby: id, Shown: true, ShownBy: id}
		if to.session(&got); got != want {
			t.Errorf("a session of node %d: got %+v, want %+v", id, got, want)
		}
		r := takeoverReply{Clients: []report.Client{{Node: int(id)}}, Servers: []report.Server{{Node: int(id)}}}
		if to.reply(&r); r.Clients[0].Node != int(want.Standby) || r.Servers[0].Node != int(want.Standby) {
			t.Errorf("connections to node %d: got %+v", id, r)
		}
	}
	member := fleet.TakeoverState{FormerPrimaries: []cluster.NodeID{0, 1, 2, 500}}
	if to.member(&member); !slices.Equal(member.FormerPrimaries, []cluster.NodeID{0, 1}) {
		t.Errorf("the former primaries are %v", member.FormerPrimaries)
	}
}

// TestNodeReferences fails when a message gets another node number, which node_numbers.go must then translate.
func TestNodeReferences(t *testing.T) {
	t.Parallel()
	var found []string
	var visit func(path string, of reflect.Type)
	visit = func(path string, of reflect.Type) {
		switch kind := of.Kind(); {
		case of == reflect.TypeFor[cluster.NodeID](), kind == reflect.Int && strings.HasSuffix(path, "Node"):
			found = append(found, path)
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			visit(path, of.Elem())
		case kind == reflect.Struct:
			for field := range of.Fields() {
				if field.IsExported() {
					visit(path+"."+field.Name, field.Type)
				}
			}
		}
	}
	visit("message", reflect.TypeFor[message]())
	visit("snapshot", reflect.TypeFor[cluster.Snapshot]())
	visit("sibling", reflect.TypeFor[server.SiblingRequest]())
	want := []string{
		"message.Yours.MemberState.FormerPrimaries", "message.Client.Past.Standby", "message.Client.Past.ShownBy",
		"message.Audience.Audience.Logins.Node", // A listener replaces it with the primary.
		"message.Reply.Clients.Node", "message.Reply.Servers.Node",
		"snapshot.Primary", "snapshot.Nodes.Node.ID", "snapshot.Nodes.Upstream", "snapshot.Switches.Cause.From", "snapshot.Switches.Cause.To",
		"snapshot.EarlierSwitches.Cause.From", "snapshot.EarlierSwitches.Cause.To", // These are not encoded.
	}
	if !slices.Equal(found, want) {
		t.Errorf("the node numbers are in %q", found)
	}
}

// FuzzSnapshot checks that a snapshot that is accepted refers only to this process's nodes after its translation.
func FuzzSnapshot(f *testing.F) {
	valid, _ := json.Marshal(snapshotOf("a", "b", "c"))
	f.Add(valid)
	f.Add(bytes.Replace(valid, []byte(`"ID":2`), []byte(`"ID":9`), 1))
	f.Add([]byte(`{"Primary": 500}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		addressesIn(data)
		if snap, err := decodeSnapshot(data); err == nil {
			own := snap.RenumberByAddress([]cluster.Node{{Host: "c", Port: 5432}}, "")
			if own.Primary > 0 || own.Nodes[0].Upstream > 0 {
				t.Errorf("got %+v", own)
			}
		}
	})
}
