package pgtest

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Shape is one way in which administrators set up a cluster. pgherd's behavior must not depend on it.
// The zero value is the setup that pg_basebackup -R produces.
type Shape struct {
	Name    string
	Layout  Layout
	Standby string // Standby is a standby's application_name, with %d for its number, or "" for none.
	First   int    // First is the number that node 0 has in Standby and Slot.
	// Slot is the name of a standby's replication slot, with %d for its number, or "" for none.
	Slot string
	Host string // Host is the host name at which pgherd reaches the nodes; "" means 127.0.0.1.
	// Upstream is the address at which standbys reach the primary's host; nil means 127.0.0.1.
	Upstream    cluster.Conninfo
	Settings    map[string]string // Settings are added to every node's postgresql.conf.
	Included    bool              // Included puts the standby settings in a file that postgresql.conf includes.
	Uneven      map[string]int    // Uneven lists settings that differ between nodes: node n gets 100 + n*value.
	Old         bool              // Old starts from the template of an old cluster (old_template.go).
	MinStandbys int               // MinStandbys is the number of standbys that the shape requires.
}

// Layout says where a node's configuration files are.
type Layout int

const (
	Inside    Layout = iota // Inside keeps the files in the data directory.
	Outside                 // Outside names the files on the command line (-c config_file), as Debian does.
	Directory               // Directory keeps the files in the -D directory, and sets data_directory in them.
)

// Managed returns the shape of a cluster that pgherd has been managing: node n is named node<n> and
// uses the slot pgherd_<n>.
func Managed() Shape { return Shape{Name: "managed", Standby: "node%d", Slot: "pgherd_%d"} }

// Old returns the shape of a cluster that has run for years, and has been restored twice.
func Old() Shape { return Shape{Name: "old", Standby: "node%d", Slot: "pgherd_%d", Old: true} }

// DefaultTimers returns the shape of a cluster with PostgreSQL's defaults for the timers that the template shortens.
func DefaultTimers() Shape {
	return Shape{Name: "default-timers", Standby: "node%d", Slot: "pgherd_%d", Settings: map[string]string{"wal_retrieve_retry_interval": "5s"}}
}

// Timeline returns the timeline that a cluster of this shape has after the given number of promotions.
func (s Shape) Timeline(promotions int) cluster.Timeline {
	if s.Old {
		return oldTimeline + cluster.Timeline(promotions)
	}
	return 1 + cluster.Timeline(promotions)
}

// defaults returns PostgreSQL's defaults for the settings that the template overrides.
func defaults() map[string]string {
	return map[string]string{"wal_keep_size": "0", "wal_log_hints": "off"}
}

// Shapes returns all shapes.
func Shapes() []Shape {
	return []Shape{
		Managed(),
		{Name: "plain", Settings: defaults()},
		{Name: "debian", Layout: Outside, Settings: map[string]string{"cluster_name": "15/main"}},
		{Name: "configuration-directory", Layout: Directory, Slot: "pgherd_%d"},
		{Name: "own-names", Standby: "s%d", Slot: "standby%d"},
		{Name: "numbered-from-one", Standby: "node%d", First: 1, Settings: defaults()}, // Node 1 is named node2.
		{Name: "upstream-by-name", Upstream: cluster.Conninfo{}.With("host", "db0.example").With("hostaddr", "127.0.0.1")},
		{Name: "nodes-by-name", Host: "localhost", Slot: "pgherd_%d"},
		{Name: "replication-network", Upstream: cluster.Conninfo{}.With("host", "127.0.0.2"),
			Settings: map[string]string{"listen_addresses": "127.0.0.1,127.0.0.2"}},
		{Name: "uneven", Standby: "node%d", Slot: "pgherd_%d", Uneven: map[string]int{"max_connections": 20, "default_statistics_target": 20}},
		// This is the setup that pg_auto_failover produces.
		{Name: "included", Standby: "standby_%d", Slot: "standby_%d", First: 1, Included: true},
		{Name: "synchronous", MinStandbys: 2, Settings: map[string]string{"synchronous_standby_names": "ANY 1 (*)"}},
		Old(),
		DefaultTimers(),
	}
}

// WithShape creates the cluster in shape s, for a test that depends on the shape.
func WithShape(s Shape) Option { return func(o *options) { o.shape = &s } }

// shapeForTest selects a shape by the test's name and seed. Consecutive seeds cycle through all shapes.
// PGHERD_SHAPE overrides the choice for all tests.
func shapeForTest(t testing.TB, standbys int) Shape {
	t.Helper()
	seed, err := parseSeed(os.Getenv("PGHERD_SEED"))
	if err != nil {
		t.Fatal(err)
	}
	s := pickShape(topLevelName(t), seed, standbys)
	if name := os.Getenv("PGHERD_SHAPE"); name != "" {
		s = shapeByName(t, name, standbys)
	}
	fmt.Fprintf(os.Stderr, "%s: PGHERD_SEED=%d, which selects PGHERD_SHAPE=%s\n", t.Name(), seed, s.Name)
	return s
}

// laterShapes is the number of shapes at the end of Shapes that each take their share of the tests from the shapes
// before them. Count a new shape here, so that all other tests keep theirs.
const laterShapes = 2

func pickShape(test string, seed uint64, standbys int) Shape {
	fit := slices.DeleteFunc(Shapes(), func(s Shape) bool { return s.MinStandbys > standbys })
	hash := func(text string) uint64 {
		h := fnv.New64a()
		_, _ = h.Write([]byte(text)) // Writing to a hash cannot fail.
		return h.Sum64()
	}
	count := uint64(len(fit))
	first := (hash(test)%(count-laterShapes) + 1) % (count - laterShapes) // This is the shape for seed 1.
	for i := count - laterShapes; i < count; i++ {
		if hash(fit[i].Name+test)>>32%(i+1) == 0 {
			first = i
		}
	}
	return fit[(first+count-1+seed%count)%count]
}

// shapeByName returns the shape with the given name, or the first shape if the cluster has too few
// standbys for it.
func shapeByName(t testing.TB, name string, standbys int) Shape {
	t.Helper()
	at := slices.IndexFunc(Shapes(), func(s Shape) bool { return s.Name == name })
	if at < 0 {
		t.Fatalf("PGHERD_SHAPE is %q, which is not the name of a shape", name)
	}
	if Shapes()[at].MinStandbys > standbys {
		at = 0
	}
	return Shapes()[at]
}

// host returns the host name at which pgherd reaches a node.
func (s Shape) host() string { return cmp.Or(s.Host, "127.0.0.1") }

// conninfo returns a standby's primary_conninfo, including the options that pg_basebackup -R adds by
// default.
func (s Shape) conninfo(primary, standby cluster.Node) string {
	c := cluster.Conninfo{}.With("user", superuser.User).With("password", superuser.Password).With("channel_binding", "prefer")
	if s.Upstream == nil {
		c = c.With("host", "127.0.0.1")
	}
	c = append(c, s.Upstream...).With("port", fmt.Sprint(primary.Port)).
		With("sslmode", "prefer").With("sslcompression", "0").With("ssl_min_protocol_version", "TLSv1.2").
		With("gssencmode", "prefer").With("target_session_attrs", "any")
	return c.With("application_name", s.name(s.Standby, standby.ID)).String()
}

// name replaces %d in format with a node's number.
func (s Shape) name(format string, id cluster.NodeID) string {
	return strings.ReplaceAll(format, "%d", strconv.Itoa(int(id)+s.First))
}

// settings returns the shape's lines for a node's postgresql.conf.
func (s Shape) settings(id cluster.NodeID) string {
	var b strings.Builder
	for name, value := range s.Settings {
		fmt.Fprintf(&b, "%s = '%s'\n", name, value)
	}
	for name, step := range s.Uneven {
		fmt.Fprintf(&b, "%s = %d\n", name, 100+int(id)*step)
	}
	return b.String()
}
