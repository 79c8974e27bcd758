package pgtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/sql"
)

// Option changes how a cluster is created.
type Option func(*options)

type options struct {
	shape     *Shape // shape is nil if shapeForTest should choose.
	settings  strings.Builder
	newSystem bool
	diskType  string            // diskType is the file system of the nodes' own disks, or "" if they have none.
	files     map[string]string // files maps names in the data directory to their contents.
	nodeHost  host.Host         // nodeHost is used to control the instances; nil means the local host.
}

// WithHost controls the instances through m, such as SSHServer.Remote, instead of locally.
func WithHost(m host.Host) Option { return func(o *options) { o.nodeHost = m } }

// WithFile writes a file into every node's data directory, such as pg_hba.conf.
func WithFile(name, text string) Option {
	return func(o *options) {
		if o.files == nil {
			o.files = map[string]string{}
		}
		o.files[name] = text
	}
}

// WithFsync turns fsync on.
func WithFsync() Option { return WithSetting("fsync", "on") }

// WithDisks puts each node on a Disk of its own, and turns fsync on.
func WithDisks(fileSystem string) Option {
	return func(o *options) {
		o.diskType = fileSystem
		WithFsync()(o)
		WithSetting("full_page_writes", "on")(o)
	}
}

// WithSetting adds a line to every node's postgresql.conf.
func WithSetting(name, value string) Option {
	return func(o *options) {
		fmt.Fprintf(&o.settings, "%s = '%s'\n", name, strings.ReplaceAll(value, "'", "''"))
	}
}

// WithNewSystem runs initdb instead of copying the template, so that the cluster has its own system
// identifier.
func WithNewSystem() Option { return func(o *options) { o.newSystem = true } }

// Cluster starts a primary, which is node 0, and the given number of standbys, and waits until all
// standbys stream. The test's name and seed select the shape, unless WithShape is given. The superuser,
// its password and its database are all named bench.
func Cluster(t testing.TB, standbys int, opts ...Option) *TestCluster {
	t.Helper()
	SkipIfShort(t)
	labelGoroutines(t)
	o := &options{}
	for _, apply := range opts {
		apply(o)
	}
	if o.shape == nil {
		s := shapeForTest(t, standbys)
		o.shape = &s
	}
	c := &TestCluster{t: t, system: installed(t), Shape: *o.shape}
	c.allocateNodes(standbys+1, o)
	t.Cleanup(c.tearDown)
	OnFailure(t, c.describeBackends)
	c.system.old = c.Shape.Old
	if o.newSystem {
		c.makeOwnTemplate()
	} else if c.system.old {
		template, err := oldTemplate()
		c.must(err)
		c.system.template = template
	}
	for id := range c.nodes {
		c.makeNode(cluster.NodeID(id), o)
	}
	for _, d := range c.disks {
		d.Flush()
	}
	if standbys > 0 {
		c.awaitStreaming(0, standbys)
	}
	return c
}

// makeBase creates a base directory that the PostgreSQL user can enter. Symbolic links are resolved,
// because the kernel reports a process's working directory by its real path.
func (c *TestCluster) makeBase() {
	c.t.Helper()
	base, err := os.MkdirTemp(scratchDir(), "pgherd-test-")
	if err == nil {
		c.base, err = filepath.EvalSymlinks(base)
	}
	if err == nil {
		err = os.Chmod(base, 0o755)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// allocateNodes chooses the directories and ports of n nodes. The PostgreSQL user owns the inner
// directory, as is usual for the parent of a data directory.
func (c *TestCluster) allocateNodes(n int, o *options) {
	c.t.Helper()
	if o.nodeHost == nil {
		o.nodeHost = c.system.localHost
	}
	c.makeBase()
	c.dir = filepath.Join(c.base, "nodes")
	if err := c.system.localHost.MkdirAll(c.dir, 0o755); err != nil {
		c.t.Fatal(err)
	}
	for id := range n {
		name := fmt.Sprintf("node%d", id)
		node := cluster.Node{
			ID: cluster.NodeID(id), Name: name, Host: c.Shape.host(), Port: FreePort(c.t),
			DataDirectory: filepath.Join(c.dir, name), Access: cluster.AccessLocal, Weight: 1,
		}
		if o.diskType != "" {
			c.disks = append(c.disks, NewDisk(c.t, o.diskType, node.DataDirectory))
			node.DataDirectory = filepath.Join(node.DataDirectory, "data")
		}
		c.nodes = append(c.nodes, node)
		c.instances = append(c.instances, host.Open(o.nodeHost, node, c.system.bin))
	}
}

func (c *TestCluster) makeOwnTemplate() {
	c.t.Helper()
	path := filepath.Join(c.dir, "template")
	c.must(c.system.initialize(c.t.Context(), path))
	template, err := readTree(path)
	c.must(err)
	c.system.template = template
}

// makeNode creates and starts a node from the template. The template was shut down cleanly, so a
// standby can be copied from it too: its WAL continues with the primary's first record.
func (c *TestCluster) makeNode(id cluster.NodeID, o *options) {
	c.t.Helper()
	n := c.nodes[id]
	if c.disks == nil {
		spares.take(c.system.template, n.DataDirectory)
	}
	c.must(c.system.template.restore(n.DataDirectory))
	conf := filepath.Join(n.DataDirectory, "postgresql.conf")
	text, err := c.system.localHost.ReadFile(conf)
	c.must(err)
	c.write(conf, fmt.Sprintf("%sport = %d\n%s%s", text, n.Port, c.Shape.settings(id), o.settings.String()))
	for name, text := range o.files {
		c.write(filepath.Join(n.DataDirectory, name), text)
	}
	if id != 0 {
		c.configureStandby(id)
	}
	if c.Shape.Included {
		c.moveSettingsToInclude(id)
	}
	if c.Shape.Layout != Inside {
		c.applyLayout(id)
	}
	c.Start(id)
}

// moveSettingsToInclude moves the contents of postgresql.auto.conf into a file that postgresql.conf
// includes.
func (c *TestCluster) moveSettingsToInclude(id cluster.NodeID) {
	c.t.Helper()
	dir := c.nodes[id].DataDirectory
	auto := filepath.Join(dir, "postgresql.auto.conf")
	text, err := c.system.localHost.ReadFile(auto)
	c.must(err)
	c.write(filepath.Join(dir, "standby.conf"), string(text))
	c.write(auto, "")
	conf := filepath.Join(dir, "postgresql.conf")
	text, err = c.system.localHost.ReadFile(conf)
	c.must(err)
	c.write(conf, "include 'standby.conf'\n"+string(text))
}

// configureStandby configures a node that has not been started yet as a standby of node 0.
func (c *TestCluster) configureStandby(id cluster.NodeID) {
	c.t.Helper()
	s := c.Shape
	slot := s.name(s.Slot, id)
	if slot != "" {
		c.Exec(0, "SELECT pg_create_physical_replication_slot($1, true)", slot)
	}
	c.must(c.instances[id].ConfigureStandby(s.conninfo(c.nodes[0], c.nodes[id]), slot))
}

// applyLayout moves a node's configuration files to where the shape's layout has them. It also writes
// postmaster.opts, because the next start reuses the options in that file.
func (c *TestCluster) applyLayout(id cluster.NodeID) {
	c.t.Helper()
	dir, conf := c.nodes[id].DataDirectory, c.ConfigFile(id, "postgresql.conf")
	etc := filepath.Dir(conf)
	c.must(c.system.localHost.MkdirAll(etc, 0o755))
	for _, name := range []string{"postgresql.conf", "pg_hba.conf", "pg_ident.conf"} {
		text, err := os.ReadFile(filepath.Join(dir, name)) // The directories may be on different disks.
		c.must(err)
		c.write(filepath.Join(etc, name), string(text))
		c.must(os.Remove(filepath.Join(dir, name)))
	}
	text, err := c.system.localHost.ReadFile(conf)
	c.must(err)
	c.write(conf, fmt.Sprintf("%sdata_directory = '%s'\nhba_file = '%[3]s/pg_hba.conf'\nident_file = '%[3]s/pg_ident.conf'\n", text, dir, etc))
	options := fmt.Sprintf(`"-D" "%s" "-c" "config_file=%s"`, dir, conf)
	if c.Shape.Layout == Directory {
		options = fmt.Sprintf(`"-D" "%s"`, etc)
	}
	c.write(filepath.Join(dir, "postmaster.opts"), filepath.Join(c.system.bin, "postgres")+" "+options+"\n")
}

func (c *TestCluster) must(err error) {
	if err != nil {
		c.t.Helper()
		c.t.Fatal(err)
	}
}

func (c *TestCluster) write(path, text string) {
	c.t.Helper()
	c.must(c.system.localHost.WriteFile(path, []byte(text), 0o600))
}

func (c *TestCluster) awaitStreaming(primary cluster.NodeID, standbys int) {
	c.t.Helper()
	conn := c.Conn(primary)
	defer conn.Close(c.t.Context()) // It would hold up a smart shutdown.
	Await(c.t, 20*time.Second, "the standbys to stream", func() bool {
		return countStreaming(c.t.Context(), conn) == standbys
	})
}

// countStreaming returns the number of WAL senders in state streaming, or -1 on error.
func countStreaming(ctx context.Context, q querier) int {
	var n int
	query := "SELECT count(*) FROM (" + sql.Replication + ") AS r WHERE state = 'streaming'"
	if err := q.QueryRow(ctx, query).Scan(&n); err != nil {
		return -1
	}
	return n
}

// tearDown stops the nodes and removes their files.
func (c *TestCluster) tearDown() {
	for id, i := range c.instances {
		killAll(c.nodes[id].DataDirectory, c.serverGroupsIn)
		if c.t.Failed() {
			c.t.Logf("the server log of node %d ends with\n%s", id, i.LogTail(25))
		}
	}
	assertNoneLeft(c.t, c.dir)
	for _, d := range c.disks {
		d.unmount()
	}
	for _, n := range c.nodes {
		if !c.t.Failed() && c.disks == nil {
			spares.keep(c.system.template, n.DataDirectory)
		}
	}
	if err := os.RemoveAll(c.base); err != nil {
		c.t.Error(err)
	}
}
