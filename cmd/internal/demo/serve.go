package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/cmd/internal/app"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	readyTimeout   = 60 * time.Second // readyTimeout limits the wait for pgherd to answer a query.
	nodesUpTimeout = 15 * time.Second // nodesUpTimeout limits the wait for all nodes to be up.
)

// serve runs pgherd in this process and prints the guide once pgherd answers queries.
func (d *demo) serve(ctx context.Context, started int, reloads <-chan os.Signal, log hclog.Logger) error {
	a, err := app.New(d.cfg, app.Options{File: d.configFile(), Version: d.version, Log: log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running, exited := context.WithCancelCause(context.Background())
	var runErr error
	go func() {
		defer exited(errors.New("pgherd exited before it was ready"))
		runErr = a.RunWithHangups(ctx, reloads)
	}()
	err = d.awaitReady(ctx, started, func() error { return context.Cause(running) })
	if err == nil {
		d.printGuide()
		d.printLine("Ctrl-C stops pgherd and the nodes.")
	} else {
		cancel()
	}
	<-running.Done()
	if errors.Is(err, context.Canceled) {
		err = nil // The user stopped the demo before it was ready.
	}
	return errors.Join(err, runErr)
}

// port returns pgherd's client port.
func (d *demo) port() int {
	_, text, _ := net.SplitHostPort(d.cfg.Listen[0]) // config.Load has validated the address.
	port, _ := strconv.Atoi(text)
	return port
}

// awaitReady waits until pgherd answers a query, and then for a limited time until the started nodes
// are up. checkExited returns an error once pgherd has exited, which ends the wait.
func (d *demo) awaitReady(ctx context.Context, started int, checkExited func() error) error {
	last := errors.New("no connection was attempted")
	ready := d.poll(ctx, readyTimeout, checkExited, func() bool {
		last = d.tryStatement(ctx)
		return last == nil
	})
	if err := errors.Join(ctx.Err(), checkExited()); err != nil {
		return err
	}
	if !ready {
		return fmt.Errorf("pgherd does not answer on port %d: %w; see %s", d.port(), last, d.logFile())
	}
	all := d.poll(ctx, nodesUpTimeout, checkExited, func() bool { return d.nodesUp(ctx) >= started })
	if !all && ctx.Err() == nil {
		d.printLine("not all nodes are up yet; see SHOW POOL_NODES and %s", d.logFile())
	}
	return errors.Join(ctx.Err(), checkExited())
}

func (d *demo) poll(ctx context.Context, timeout time.Duration, checkExited func() error, done func() bool) bool {
	for deadline := time.Now().Add(timeout); checkExited() == nil && time.Now().Before(deadline); {
		if done() {
			return true
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return false
}

// connect logs in to pgherd as an ordinary client.
func (d *demo) connect(ctx context.Context, database string) (*pgx.Conn, error) {
	pgherd := cluster.Node{Host: "127.0.0.1", Port: d.port()}
	login := cluster.Credentials{User: demoUser, Password: demoUser}
	return node.Dial(ctx, pgherd.Conninfo(login).With("dbname", database).With("sslmode", "disable").String(), nil)
}

func (d *demo) tryStatement(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := d.connect(ctx, demoUser)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "SELECT 1")
	return err
}

// poolNodes returns the rows of SHOW POOL_NODES, or none after an error. The first columns are the
// node's number, host, port and status, and the seventh is its role.
func (d *demo) poolNodes(ctx context.Context) [][][]byte {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := d.connect(ctx, d.cfg.Console.Database)
	if err != nil {
		return nil
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, "SHOW POOL_NODES").ReadAll()
	if err != nil || len(results) != 1 {
		return nil
	}
	return results[0].Rows
}

func (d *demo) nodesUp(ctx context.Context) int {
	up := 0
	for _, row := range d.poolNodes(ctx) {
		if len(row) > 3 && string(row[3]) == cluster.Up.String() {
			up++
		}
	}
	return up
}

// primary returns the number of the primary, or 0 if the primary is unknown.
func (d *demo) primary(ctx context.Context) int {
	for i, row := range d.poolNodes(ctx) {
		if len(row) > 6 && string(row[6]) == cluster.Primary.String() {
			return i
		}
	}
	return 0
}

// printGuide prints commands to try. Each command works if they are run in the printed order.
func (d *demo) printGuide() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	p := d.primary(ctx)
	psql := fmt.Sprintf("psql -h 127.0.0.1 -p %d", d.port())
	d.printLine("\npgherd is listening on 127.0.0.1:%d in front of these nodes:", d.port())
	for i, n := range d.cfg.Nodes {
		d.printLine("  node %d  127.0.0.1:%d  %s", i, n.Port, n.DataDirectory)
	}
	d.printLine("\nAny program on this host can log in as a superuser without a password (auth type trust,")
	d.printLine("only on 127.0.0.1). Use this setup only as a demo. In another terminal, try:\n")
	d.printLine("  %s -d pgpool -c 'SHOW POOL_OVERVIEW'  # or SHOW POOL_NODES", psql)
	d.printLine("  %s demo", psql)
	d.printLine("  pgbench -h 127.0.0.1 -p %d -c 16 -T 10 -S demo          # reads, spread over the nodes", d.port())
	if len(d.cfg.Nodes) > 1 {
		d.printLine("  %s  # kill the primary: a standby takes over", d.killCommand(d.cfg.Nodes[p].DataDirectory))
		d.printLine("  %s -d pgpool -c 'RECOVER NODE %d'  # bring it back as a standby", psql, p)
		d.printLine("  %s -d pgpool -c 'PROMOTE NODE %d'  # and make it the primary again", psql, p)
	}
	d.printFleetGuide()
	if page := d.cfg.HTTP.Listen; page != "" {
		d.printLine("\nWeb page (log in as %s): http://%s/", demoUser, page)
	}
	d.printLine("\nlog: %s, configuration: %s", d.logFile(), d.configFile())
}

// killCommand returns a shell command that kills a postmaster. It uses sudo if the demo was started
// with sudo, because only the owner can read the data directory.
func (d *demo) killCommand(dataDirectory string) string {
	line := fmt.Sprintf("kill -9 $(head -1 %s)", host.ShellWord(dataDirectory+"/postmaster.pid"))
	if os.Getuid() == 0 && os.Getenv("SUDO_USER") != "" {
		return "sudo sh -c " + host.ShellWord(line)
	}
	return line
}

func (d *demo) stopCommand() string {
	return fmt.Sprintf("%s demo --stop --dir %s", host.ShellWord(os.Args[0]), host.ShellWord(d.dir))
}
