package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
)

const (
	demoUser      = "demo" // demoUser is the name of the demo's superuser and of its database.
	firstNodePort = 15432
	// unfinishedMarker is the name of a file that exists while a demo is being created.
	unfinishedMarker = "unfinished"
)

// maker creates the nodes and the files of a new demo.
type maker struct {
	*demo
	bin       string
	instances []*host.Instance
	roles     []string
	members   []demoMember
}

// create sets up a demo in a directory that is missing or empty. It writes pgherd.yaml last, so a
// directory that has this file is complete.
func (d *demo) create(ctx context.Context, f Flags) (err error) {
	bin, err := host.FindNewest(ctx, d.host)
	if err != nil {
		return err
	}
	if err := d.claimDirectory(ctx); err != nil {
		return err
	}
	ports, err := freeNodePorts(f.Nodes+1+f.Members, f.Port) // The extra ports are for HTTP and the fleet.
	if err != nil {
		return err
	}
	m := &maker{demo: d, bin: bin, members: demoMembers(f.Members, f.Port, ports[f.Nodes:]), roles: demoRoles(osUser(), os.Getenv("SUDO_USER"))}
	for id, port := range ports[:f.Nodes] {
		name := fmt.Sprintf("node%d", id)
		node := cluster.Node{ID: cluster.NodeID(id), Name: name, Host: "127.0.0.1", Port: port,
			DataDirectory: d.file(fmt.Sprintf("n%d", id)), Access: cluster.AccessLocal, Weight: 1}
		m.instances = append(m.instances, host.Open(d.host, node, bin))
	}
	d.printLine("creating a demo with %d nodes in %s, using PostgreSQL from %s", f.Nodes, d.dir, bin)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = errors.New("interrupted; the next start creates the demo again")
		}
		if err != nil { // Without a configuration file, a later --stop could not find the servers.
			err = errors.Join(err, stopAll(m.instances))
		}
	}()
	if err := m.makeNodes(ctx); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return m.writeFiles()
}

func osUser() string {
	u, err := user.Current()
	if err != nil {
		return "" // A user without a name gets no role.
	}
	return u.Username
}

// claimDirectory creates the demo's directory, owned by the user that runs the servers, and marks it as
// unfinished. It first removes what an interrupted creation has left there.
func (d *demo) claimDirectory(ctx context.Context) error {
	entries, err := os.ReadDir(d.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	interrupted, err := d.host.Exists(d.file(unfinishedMarker))
	if err != nil {
		return err
	}
	switch {
	case interrupted:
		err = d.removeUnfinished(ctx)
	case len(entries) > 0:
		err = fmt.Errorf("%s is not empty and does not contain a demo; choose another --dir", d.dir)
	case entries != nil:
		err = os.Remove(d.dir) // The empty directory may be owned by root.
	}
	if err != nil {
		return err
	}
	if err := d.host.MkdirAll(d.dir, 0o755); err != nil {
		return err
	}
	if _, err := d.host.Run(ctx, host.Command{Path: "test", Args: []string{"-w", d.dir}}); err != nil {
		return errors.Join(os.Remove(d.dir),
			fmt.Errorf("user %s cannot access %s; choose a --dir whose parent directories that user can access", postgresOSUser, d.dir))
	}
	return d.writeFile(unfinishedMarker, "pgherd demo was interrupted; the next run creates the demo again\n", false)
}

func (d *demo) removeUnfinished(ctx context.Context) error {
	dirs, _ := filepath.Glob(d.file("n[0-9]*/PG_VERSION")) // Glob fails only for a malformed pattern.
	for _, version := range dirs {
		dir := filepath.Dir(version)
		bin, err := host.FindBinaries(ctx, d.host, dir)
		if err != nil {
			return err
		}
		if err := host.Open(d.host, cluster.Node{DataDirectory: dir}, bin).Stop(ctx, host.Immediate); err != nil {
			return err
		}
	}
	return d.host.RemoveAll(d.dir)
}

// nodePortBase returns the first port to try for the nodes. It depends on pgherd's client port, so that
// demos that are created at the same time do not choose the same node ports.
func nodePortBase(port int) int {
	const ranges = (32768 - firstNodePort) / maxNodes // The kernel uses higher ports as ephemeral ports.
	return firstNodePort + (port+ranges-DefaultPort%ranges)%ranges*maxNodes
}

// freeNodePorts returns the first n free ports from nodePortBase upward, skipping clientPort.
func freeNodePorts(n, clientPort int) ([]int, error) {
	var ports []int
	for port := nodePortBase(clientPort); port < 65536 && len(ports) < n; port++ {
		if port != clientPort && checkPort(port) == nil {
			ports = append(ports, port)
		}
	}
	if len(ports) < n {
		return nil, fmt.Errorf("fewer than %d ports are free from port %d upward", n, nodePortBase(clientPort))
	}
	return ports, nil
}

// checkPort tests that pgherd can listen on port.
func checkPort(port int) error {
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		option := "--port"
		if os.Getenv("MAKELEVEL") != "" {
			option = fmt.Sprintf(`make demo DEMO="--port %d"`, port-1)
		}
		return fmt.Errorf("port %d is in use by another program (%w); choose another with %s", port, err, option)
	}
	return l.Close()
}

func (m *maker) credentials(database string) cluster.Credentials {
	return cluster.Credentials{User: demoUser, Password: demoUser, Database: database}
}

// makeNodes creates the primary and the standbys, and leaves them running.
func (m *maker) makeNodes(ctx context.Context) error {
	if err := m.makePrimary(ctx); err != nil {
		return err
	}
	for _, i := range m.instances[1:] {
		if err := m.makeStandby(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

func (m *maker) makePrimary(ctx context.Context) error {
	i := m.instances[0]
	m.printLine("node 0: creating the primary on port %d", i.Node().Port)
	err := i.InitDB(ctx, host.InitDB{Superuser: demoUser, Password: demoUser, Options: map[string]string{
		"shared_buffers": "64MB", "hot_standby_feedback": "on", "log_line_prefix": "%m [%p] %q%u@%d ",
	}})
	if err != nil {
		return err
	}
	if err := i.Start(ctx); err != nil {
		return err
	}
	statements := []string{"CREATE DATABASE " + demoUser}
	for _, role := range m.roles[1:] {
		statements = append(statements, fmt.Sprintf("CREATE ROLE %s SUPERUSER LOGIN PASSWORD '%s'",
			pgx.Identifier{role}.Sanitize(), strings.ReplaceAll(role, "'", "''")))
	}
	for _, node := range m.instances[1:] {
		statements = append(statements, fmt.Sprintf("SELECT pg_create_physical_replication_slot('%s', true)", node.Node().SlotName()))
	}
	if err := m.execute(ctx, statements); err != nil {
		return err
	}
	return m.initPgbench(ctx)
}

// execute runs statements on the primary.
func (m *maker) execute(ctx context.Context, statements []string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	login := m.credentials("postgres")
	conn, err := node.Dial(ctx, m.instances[0].Node().Conninfo(login).With("dbname", login.Database).With("sslmode", "disable").String(), nil)
	if err != nil {
		return fmt.Errorf("node 0: %w", err)
	}
	defer conn.Close(ctx)
	for _, s := range statements {
		if _, err := conn.Exec(ctx, s); err != nil {
			return fmt.Errorf("node 0: %w", err)
		}
	}
	return nil
}

// initPgbench creates pgbench's tables if pgbench is installed.
func (m *maker) initPgbench(ctx context.Context) error {
	program := filepath.Join(m.bin, "pgbench")
	if found, err := m.host.Exists(program); err != nil || !found {
		m.printLine("node 0: pgbench not found in %s; skipping its tables", m.bin)
		return err
	}
	_, err := m.host.Run(ctx, host.Command{
		Path: program,
		Args: []string{"-i", "-q", "-h", "127.0.0.1", "-p", strconv.Itoa(m.instances[0].Node().Port), "-U", demoUser, demoUser},
		Env:  []string{"PGPASSWORD=" + demoUser},
	})
	if err != nil {
		return fmt.Errorf("node 0: %w", err)
	}
	return nil
}

// makeStandby creates a standby from a base backup of the primary. It overrides the copied port in the
// standby's postgresql.auto.conf.
func (m *maker) makeStandby(ctx context.Context, i *host.Instance) error {
	primary, node := m.instances[0].Node(), i.Node()
	m.printLine("node %d: creating a standby on port %d", node.ID, node.Port)
	login := m.credentials("")
	err := i.BaseBackup(ctx, host.BaseBackup{Source: primary, Credentials: login,
		ApplicationName: node.Name, Target: node.DataDirectory, Slot: node.SlotName()})
	if err != nil {
		return err
	}
	if err := i.Configure(map[string]string{"port": strconv.Itoa(node.Port)}); err != nil {
		return err
	}
	if err := i.ConfigureStandby(primary.PrimaryConninfo(node, login), node.SlotName()); err != nil {
		return err
	}
	return i.Start(ctx)
}

func (m *maker) writeFiles() error {
	if err := m.writeFile("users.txt", usersText(m.roles), true); err != nil {
		return err
	}
	nodes := make([]cluster.Node, len(m.instances))
	for i, instance := range m.instances {
		nodes[i] = instance.Node()
	}
	if err := m.writeMembers(nodes); err != nil {
		return err
	}
	return m.host.RemoveAll(m.file(unfinishedMarker))
}
