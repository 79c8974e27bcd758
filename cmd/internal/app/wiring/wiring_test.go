package wiring

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
)

// TestOverridesReachPools checks that the databases and users sections reach the pools,
// and that a password is used only for its own user.
func TestOverridesReachPools(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pgherd.yaml")
	text := `
nodes: [{host: 127.0.0.1}]
monitor: {user: m}
auth: {type: trust}
pool: {min_size: 1, server_lifetime: 1m, transaction_timeout: 2s}
databases:
  app: {dbname: real, user: forced, password: secret, size: 3, max_connections: 4, max_client_connections: 5, timezone: UTC, connect_query: select 1}
users:
  forced: {max_connections: 6, reserve_size: 2}
`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	want := pool.Limits{Size: 3, MinSize: 1, ReserveSize: 2, ReserveTimeout: 5 * time.Second, Adaptive: true, MaxPinned: 3, MaxDatabase: 4, MaxUser: 6,
		Lifetime: time.Minute, CheckQuery: ";", CheckDelay: 30 * time.Second, Login: pool.LoginOptions{Database: "real", Password: "secret", Params: []string{"timezone", "UTC"}, Query: "select 1"}}
	if got := limitsOf(cfg, pool.Key{Database: "app", User: "forced"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if got := limitsOf(cfg, pool.Key{Database: "app", User: "alice"}).Login.Password; got != "" {
		t.Errorf("alice would log in with another user's password: %q", got)
	}
}

// TestKeepalives checks that a gateway sees traffic on an idle connection, unless the user has chosen the system's value.
func TestKeepalives(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]time.Duration{"": 15 * time.Second, "tcp: {keepidle: 0s}": 0, "tcp: {keepidle: 1h}": time.Hour} {
		path := filepath.Join(t.TempDir(), "pgherd.yaml")
		if err := os.WriteFile(path, []byte("nodes: [{host: 127.0.0.1}]\nmonitor: {user: m}\nauth: {type: trust}\n"+setting), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := Pool(cfg, nil, 1, nil).TCP; !got.KeepAlive || got.KeepIdle != want {
			t.Errorf("%q: %+v", setting, got)
		}
	}
}
