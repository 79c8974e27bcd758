package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/host"
)

// postgresOSUser is the operating system user that runs the demo's servers when pgherd runs as root.
const postgresOSUser = "postgres"

// maxNodes is limited by max_wal_senders, because each standby uses one WAL sender on the primary.
const maxNodes = 10

// DefaultPort is the default of --port.
const DefaultPort = 9999

// Flags is the command line of pgherd demo.
type Flags struct {
	Dir     string
	Port    int
	Nodes   int
	Members int
	Action  Action
	Given   map[string]bool // Given has the flags that were set. An existing demo supplies the other values.
}

// Action says what to do with a demo.
type Action int

// These are the actions.
const (
	Foreground Action = iota
	Detach
	Stop
)

// demo is one directory with a local cluster and pgherd in front of it.
type demo struct {
	dir     string // dir is an absolute path.
	out     io.Writer
	version string
	host    host.Host // host is the local host, accessed as the user that runs the servers.
	cfg     *config.Config
}

// Run creates, resumes or stops a demo, and reports to out. f must have passed Check. version is
// the version of this program.
func Run(ctx context.Context, f Flags, version string, out io.Writer) error {
	d, err := openDemo(f.Dir, out)
	if err != nil {
		return err
	}
	d.version = version
	if f.Action == Stop {
		return d.stop(ctx)
	}
	if err := d.prepare(ctx, f); err != nil {
		return err
	}
	if f.Action == Detach {
		return d.detach(ctx)
	}
	return d.foreground(ctx)
}

// Check rejects values that are out of range.
func (f Flags) Check() error {
	switch {
	case f.Dir == "":
		return errors.New("--dir is empty")
	case f.Port < 1 || f.Port > 65535:
		return fmt.Errorf("--port %d is not between 1 and 65535", f.Port)
	case f.Members < 1 || f.Members > maxMembers:
		return fmt.Errorf("--members %d is not between 1 and %d", f.Members, maxMembers)
	case f.Nodes < 1 || f.Nodes > maxNodes:
		return fmt.Errorf("--nodes %d is not between 1 and %d", f.Nodes, maxNodes)
	}
	return nil
}

func openDemo(dir string, out io.Writer) (*demo, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("--dir: %w", err)
	}
	m, err := host.LocalUser(postgresOSUser)
	if err != nil {
		return nil, fmt.Errorf("%w; install the PostgreSQL server package (postgresql on Debian), which creates that user", err)
	}
	return &demo{dir: dir, out: out, host: m}, checkOwner(dir)
}

func (d *demo) file(name string) string { return filepath.Join(d.dir, name) }
func (d *demo) configFile() string      { return d.file("pgherd.yaml") }
func (d *demo) logFile() string         { return d.file("pgherd.log") }
func (d *demo) pidFile() string         { return d.file("pgherd.pid") }

func (d *demo) printLine(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

// prepare creates the demo if it does not exist, loads its configuration, and checks that it can start.
func (d *demo) prepare(ctx context.Context, f Flags) error {
	if p, running := readPidFile(d.pidFile()); running {
		return fmt.Errorf("the demo in %s is already running as process %d; stop it with: %s", d.dir, p.pid, d.stopCommand())
	}
	exists, err := d.host.Exists(d.configFile())
	if err != nil {
		return err
	}
	if !exists {
		for i := range f.Members {
			if err := checkPort(f.Port + i); err != nil {
				return err
			}
		}
		if err := d.create(ctx, f); err != nil {
			return err
		}
	}
	if err := d.load(); err != nil {
		return err
	}
	return errors.Join(d.checkFlagsMatch(f), checkPort(d.port()))
}

func (d *demo) load() (err error) {
	if _, err := os.Stat(d.configFile()); err != nil {
		return fmt.Errorf("there is no demo in %s: %w", d.dir, err)
	}
	d.cfg, err = config.Load(d.configFile())
	return err
}

// checkFlagsMatch rejects flags that contradict the existing demo.
func (d *demo) checkFlagsMatch(f Flags) error {
	if f.Given["nodes"] && f.Nodes != len(d.cfg.Nodes) {
		return fmt.Errorf("the demo in %s has %d nodes, not %d; choose another --dir, or remove that directory",
			d.dir, len(d.cfg.Nodes), f.Nodes)
	}
	if members := 1 + len(d.otherMemberNames()); f.Given["members"] && f.Members != members {
		return fmt.Errorf("the demo in %s has %d members, not %d; choose another --dir, or remove that directory", d.dir, members, f.Members)
	}
	if f.Given["port"] && f.Port != d.port() {
		return fmt.Errorf("the demo in %s listens on port %d, not %d; change listen in %s",
			d.dir, d.port(), f.Port, d.configFile())
	}
	return nil
}

// foreground runs pgherd in this process until ctx ends or the terminal is closed. Warnings and errors
// appear on the terminal, and the log file gets all messages.
func (d *demo) foreground(ctx context.Context) (err error) {
	ctx, reloads, stop := classifyHangups(ctx, hasTerminal)
	defer stop()
	if err := writePidFile(d.host, d.pidFile(), os.Getpid()); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, d.stopOtherMembers(context.Background()), d.stopNodes(), d.host.RemoveAll(d.pidFile()))
		d.printLine("stopped; start the demo in %s again to resume it", d.dir)
	}()
	started, err := d.startNodes(ctx)
	if err != nil {
		return err
	}
	if err := d.startOtherMembers(); err != nil {
		return err
	}
	file, err := openLog(d.logFile())
	if err != nil {
		return err
	}
	defer file.Close() // The file has no buffered data to lose.
	return d.serve(ctx, started, reloads, teeLogger(os.Stderr, file))
}

// writeFile replaces a file of the demo. It does not follow symbolic links, because the directory may
// belong to another user.
func (d *demo) writeFile(name, text string, secret bool) error {
	mode := os.FileMode(0o644)
	if secret {
		mode = 0o600
	}
	return d.host.WriteFile(d.file(name), []byte(text), mode)
}

// demoRoles returns the demo's roles: some common names, and the operating system users that psql would
// use by default.
func demoRoles(osUser, sudoUser string) []string {
	roles := []string{demoUser}
	for _, name := range []string{"postgres", "bench", osUser, sudoUser} {
		// PostgreSQL reserves role names that start with pg_.
		if name != "" && len(name) <= 63 && !strings.HasPrefix(name, "pg_") && !slices.Contains(roles, name) {
			roles = append(roles, name)
		}
	}
	return roles
}
