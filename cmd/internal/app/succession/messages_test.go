package succession

import (
	"encoding/gob"
	"os"
	"reflect"
	"testing"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/notify"
)

// TestTakeoverMessageFormats checks that the takeover messages of commit 8393d48 can be decoded,
// because gob silently drops a renamed field. That version encoded takeoverSample into the file.
func TestTakeoverMessageFormats(t *testing.T) {
	t.Parallel()
	expectMessages(t, "testdata/takeover.gob", takeoverSample())
}

// TestMemberMessageFormats does the same for the messages with which a fleet member was first taken over.
func TestMemberMessageFormats(t *testing.T) {
	t.Parallel()
	lease := fleet.SharedLease{Until: 5, Revoked: true, Missed: 2}
	state := fleet.TakeoverState{Lease: lease, Leads: true, AddressUntil: 6, FormerPrimaries: []cluster.NodeID{1}}
	expectMessages(t, "testdata/takeover_member.gob", []message{
		{Greeting: &greeting{Siblings: true, Member: "a"}},
		{Estate: &takeoverState{Siblings: true, Member: true, Sockets: []boundSocket{{forFleet, ":9998"}}}},
		{Yours: &takeoverRelease{MemberState: state, Snapshot: []byte("{}")}}, {Lease: &lease}, {ShuttingDown: true},
		{Call: &takeoverCall{Do: callSibling, Sibling: []byte("{}")}}, {Call: &takeoverCall{Do: callPing}},
		{Call: &takeoverCall{Do: callCancelRequest, Key: cancelRequest{12, []byte("key")}}},
		{Reply: &takeoverReply{Sibling: server.SiblingReply{Count: 2, InTransaction: 1, User: "ann", Backends: []uint32{7}}}},
	})
}

// TestNodeMessageFormats does the same for the fields that came with release 0.7.0.
func TestNodeMessageFormats(t *testing.T) {
	t.Parallel()
	nodes := nodeAddresses{"a:5432", "", "c:5432"}
	expectMessages(t, "testdata/takeover_nodes.gob", []message{
		{Greeting: &greeting{Pauses: true}}, {Estate: &takeoverState{Retires: true}}, {Call: &takeoverCall{Do: callUnsuspend}},
		{Client: &handover.Client{ID: 7}, Nodes: nodes}, {Reply: &takeoverReply{Nodes: nodes}},
	})
}

func expectMessages(t *testing.T, path string, all []message) {
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	in := gob.NewDecoder(file)
	for i, want := range all {
		var got message
		if err := in.Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("message %d: got %+v, %v; want %+v", i, got, err, want)
		}
	}
}

// TestTakeoverProofFormat checks that a session's proof of its login can be decoded. The first version that sent one
// encoded the file.
func TestTakeoverProofFormat(t *testing.T) {
	t.Parallel()
	file, err := os.Open("testdata/takeover_proof.gob")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var got message
	want := auth.Proof{Source: 2, HadRole: true, Digest: [6]byte{1, 2, 3, 4, 5, 6}}
	if err := gob.NewDecoder(file).Decode(&got); err != nil || got.Client.Proof != want {
		t.Errorf("got %+v, %v; want %+v", got.Client, err, want)
	}
}

// takeoverSample returns one message of each kind.
func takeoverSample() []message {
	client := handover.Client{ID: 7, Database: "app", User: "ann", ServerUser: "bob", Singly: true, Address: "10.0.0.9:4000",
		Key: 12, Secret: []byte("key"), Unread: []byte("Q"), Unobserved: true,
		Channels: notify.ChannelsRecord{Encoding: "UTF8", Names: []string{"news"}, Mark: "m"}}
	client.Settings.Isolation = "serializable"
	return []message{
		{Greeting: &greeting{Protocol: 1, Version: "0.1.0", PID: 20, Files: 1024}},
		{Estate: &takeoverState{Refused: "no", Ends: true, PID: 10, Version: "0.1.0", Sockets: []boundSocket{{forClients, ":9999"}},
			Picture: []byte("{}"), Paused: []string{"app"}, Disabled: []string{"old"}}},
		{Reigns: true}, {Yours: &takeoverRelease{LastID: 7}}, {Client: &client}, {Audience: &expectedSubscribers{Number: 3}}, {Listens: 3},
		{Picture: []byte("{}")}, {Cancel: &cancelRequest{PID: 12, Secret: []byte("key")}},
	}
}

// activitySample is a client of the old process that waits for a lock.
var activitySample = report.Client{ID: 7, Activity: report.Executing, Statement: "select $1", PID: 20, WaitType: "Lock", WaitEvent: "tuple", BlockedBy: []uint32{10}}

// TestTakeoverActivityFormat checks that the activity of the old process's clients can be decoded. The first
// version that reported it encoded the file.
func TestTakeoverActivityFormat(t *testing.T) {
	t.Parallel()
	file, err := os.Open("testdata/takeover_activity.gob")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var got takeoverReply
	if err := gob.NewDecoder(file).Decode(&got); err != nil || !reflect.DeepEqual(got.Clients, []report.Client{activitySample}) {
		t.Errorf("got %+v, %v; want %+v", got.Clients, err, activitySample)
	}
}
