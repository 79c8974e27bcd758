package fleet

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestMessageCompatibility checks that members of this version and of earlier versions understand each
// other's messages.
func TestMessageCompatibility(t *testing.T) {
	pgtest.AssertJSONCompatible(t, "testdata/messages.txt", map[string]any{"beat": heartbeat{}, "answer": heartbeatReply{}, "request": request{}, "reply": reply{},
		"introduction": introduction{}, "entry": entry{}, "snapshot": raftSnapshot{}})
}

// TestQuestionConnectionFormat sends member b what pgherd 0.5.0 writes on a connection for questions: its kind, and
// several requests. The second is meant for another member.
func TestQuestionConnectionFormat(t *testing.T) {
	sample, err := os.ReadFile("testdata/questions.txt")
	if err != nil {
		t.Fatal(err)
	}
	inVirtualTime(t, func(t *testing.T) {
		r, _, _ := settledTrio(t, 2*time.Second)
		conn, err := r.up["a"].raft().port.dialTLS(t.Context(), r.members["b"])
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(sample); err != nil {
			t.Fatal(err)
		}
		in := json.NewDecoder(conn)
		for i, refused := range []bool{false, true} {
			var got reply
			if err := in.Decode(&got); err != nil || !got.Done || (got.Error != nil) != refused {
				t.Errorf("reply %d: %+v, %v", i, got, err)
			}
		}
	})
}

// TestLoadsStateOfEarlierVersion checks that a member can start from the state that an earlier version
// stored: a snapshot, and the Raft log entries after it.
func TestLoadsStateOfEarlierVersion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := recoveredFrom(t, "testdata/stored")
		a := r.start("a")
		r.waitUntil("the member writes to node 1", r.allWrite(1))
		if got := a.Load(); got.Epoch != 5 || got.SystemIdentifier != "7" || len(got.Nodes) != 2 || len(got.Detached) != 1 || got.Detached[0] != cluster.NodeID(0) {
			t.Errorf("the member loaded %+v", got)
		}
	})
}

// TestLoadsUpgradeOfEarlierVersion checks that a major upgrade that a fleet of pgherd 0.2.0 has started is still
// in the record that the Raft log yields.
func TestLoadsUpgradeOfEarlierVersion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := recoveredFrom(t, "testdata/upgrading")
		a := r.start("a")
		r.waitUntil("the member has replayed the log", func() bool { _, formed := a.records.load(); return formed })
		got, _ := a.records.load()
		if got.Epoch != 2 || got.Primary != 1 || !got.FailoverPaused {
			t.Errorf("the member loaded %+v", got)
		}
		want := cluster.Upgrade{Since: time.Date(2026, 12, 27, 20, 1, 50, 661939346, time.UTC), Major: 15,
			Final: cluster.FinalWAL{Timeline: 2, LSN: 0x304B750}}
		if got.Upgrade == nil || *got.Upgrade != want {
			t.Errorf("the upgrade is %+v, want %+v", got.Upgrade, want)
		}
	})
}

// recoveredFrom returns a fleet whose only member, a, has the stored state of one of three members.
func recoveredFrom(t *testing.T, sample string) *testFleet {
	t.Helper()
	r := newTestFleet(t, "a")
	if err := os.CopyFS(filepath.Join(r.dir, "a"), os.DirFS(sample)); err != nil {
		t.Fatal(err)
	}
	offline, err := OpenOfflineState(Config{network: memoryHost{r.network, "a"}, Name: "a", Members: r.members, Secret: "the secret of a test", Dir: filepath.Join(r.dir, "a", "fleet")})
	if err != nil {
		t.Fatal(err)
	}
	if len(offline.Members) != 3 {
		t.Errorf("the stored members are %q", offline.Members)
	}
	if err := offline.Recover(); err != nil {
		t.Fatal(err)
	}
	if err := offline.Close(); err != nil {
		t.Fatal(err)
	}
	return r
}
