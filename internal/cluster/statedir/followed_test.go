package statedir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func openFollowed(t *testing.T, dir string) *Followed {
	t.Helper()
	f, err := OpenFollowed(dir)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestDetachedServers(t *testing.T) {
	want := []cluster.DetachedServer{{Address: "10.0.0.11:5432"}, {Address: "10.244.0.7:5432", Started: 1798761600000000}}
	if got := openFollowed(t, "testdata").Load().DetachedServers; !slices.Equal(got, want) {
		t.Errorf("the sample has %v", got)
	}

	dir := t.TempDir()
	f := openFollowed(t, dir)
	save := func(servers, stored []cluster.DetachedServer) {
		t.Helper()
		if err := f.Save(cluster.Record{Epoch: 3, DetachedServers: servers}); err != nil {
			t.Fatal(err)
		}
		if got := openFollowed(t, dir).Load(); !slices.Equal(got.DetachedServers, stored) || got.Epoch != 0 {
			t.Errorf("after saving %v, the next process loads %+v", servers, got)
		}
	}
	save(want, want)
	save(nil, nil)
	f.Release()
	save(want, nil)
}

func FuzzDetachedServers(f *testing.F) {
	for _, seed := range []string{"", "[{", "null", `[{"Address":7}]`, `[{"Address":"a:1"}]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		path := filepath.Join(t.TempDir(), "pgherd.detached")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenFollowed(filepath.Dir(path)); err != nil && !strings.Contains(err.Error(), path) {
			t.Errorf("the error does not name the file: %v", err)
		}
	})
}

func TestFollowedChanges(t *testing.T) {
	dir, at := t.TempDir(), time.Date(2027, 1, 2, 10, 0, 0, 0, time.UTC)
	if err := openFollowed(t, dir).Save(openFollowed(t, "testdata").Load()); err != nil {
		t.Fatal(err)
	}
	want := cluster.LossExtent{After: 1536, Bytes: 256, Since: at, Until: at.Add(time.Second), Commits: 2, Copy: "/data.old-1"}
	if got := openFollowed(t, dir).Load(); len(got.Nodes) != 2 || len(got.Switches) != 1 || got.Switches[0].Lost != want {
		t.Errorf("the next process loads %+v", got)
	}
}
