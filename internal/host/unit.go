package host

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file finds the systemd unit of a server.

// systemdRunDir exists if the host was booted with systemd. See sd_booted(3).
const systemdRunDir = "/run/systemd/system"

// sudoHelper runs systemctl for PostgreSQL's units. prepare.sh installs it on a host whose polkit cannot tell
// units apart.
const sudoHelper = "/usr/local/sbin/pgherd-systemctl"

// unit is a systemd service.
type unit struct {
	name       string            // name is "" if the server has no unit.
	properties map[string]string // properties has the output of systemctl show.
	hasServer  bool              // hasServer is set if the server runs in the unit.
	// anonymous is set if the unit's definition does not show that it belongs to the server.
	anonymous bool
	bySudo    bool // bySudo is set if the host has sudoHelper.
}

func (u unit) starting() bool { return u.properties["ActiveState"] == "activating" }

// hasQueuedStop reports whether systemd waits with the unit's stop. In a shutdown of the host it waits for pgherd,
// which must therefore not wait for the unit.
func (u unit) hasQueuedStop() bool {
	job := u.properties["Job"]
	return u.properties["ActiveState"] == "active" && job != "" && job != "0"
}

// command returns the command that starts or stops the unit.
func (u unit) command(verb string, options ...string) Command {
	args := slices.Concat([]string{verb}, options, []string{u.name})
	if u.bySudo {
		return Command{Path: "sudo", Args: append([]string{"-n", sudoHelper}, args...), Env: []string{"LC_ALL=C"}}
	}
	return systemctl(args...)
}

func systemctl(args ...string) Command {
	return Command{Path: "systemctl", Args: append([]string{"--no-ask-password"}, args...), Env: []string{"LC_ALL=C"}, Privileged: true}
}

// unitCluesScript prints lines of the form kind=value. Its arguments are the postmaster's PID, unitNote and
// sudoHelper. It searches the files because systemd forgets a unit that is neither running nor enabled.
const unitCluesScript = `exec 2>/dev/null
sed -n 's,^[0-9]*:\(name=systemd\)\?:.*/,group=,p' "/proc/$1/cgroup"
sed 's/^/noted=/' "$2"
[ ! -x "$3" ] || echo "helper=$3"
grep -rlE --include='*.service' --include='*.conf' 'PGDATA|/(postgres|postmaster|pg_ctl) ' \
	/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system |
	sed 's,\.d/[^/]*$,,; s,.*/,file=,'`

var serviceName = regexp.MustCompile(`^\w[\w:.\\-]*(@[\w:.\\-]+)?\.service$`)

// unitNote is the path of a file that names an anonymous unit. It is outside the data directory, so that it
// survives a rebuild and is not copied to other nodes.
func (i *Instance) unitNote() string { return i.node.DataDirectory + ".unit-pgherd" }

// lookUpUnit returns the unit that runs the server, or that would start it. pid is 0 if the server is not running.
func (i *Instance) lookUpUnit(ctx context.Context, pid int, configFile string) (unit, error) {
	if exists, err := i.host.Exists(systemdRunDir); err != nil || !exists {
		return unit{}, err
	}
	out, err := i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", unitCluesScript, "pgherd", strconv.Itoa(pid), i.unitNote(), sudoHelper}})
	if err != nil {
		return unit{}, err
	}
	clues := ParseProperties(string(out))
	q := unitQuery{pid: pid, group: clues["group"], noted: clues["noted"], dataDirectory: i.node.DataDirectory, configFile: configFile}
	if last := i.lastRun.Load(); last != nil && last.unit.anonymous { // The note may not be writable.
		q.noted = last.unit.name
	}
	names := []string{q.noted, q.debianUnit()}
	for line := range strings.Lines(string(out)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), "=")
		names = append(names, name)
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !serviceName.MatchString(name) })
	show := []string{"--all", "--property=Id,LoadState,ActiveState,Job,AllowIsolate,MainPID,Environment,ExecStart",
		"show", "postgres*.service"}
	if out, err = i.host.Run(ctx, systemctl(append(show, names...)...)); err != nil {
		return unit{}, err
	}
	u := q.find(string(out))
	u.bySudo = clues["helper"] != ""
	switch { // After an error, this process still remembers the unit.
	case !u.hasServer:
	case u.anonymous && clues["noted"] != u.name:
		_ = i.host.WriteFile(i.unitNote(), []byte(u.name+"\n"), 0o600)
	case !u.anonymous && clues["noted"] != "":
		_ = i.host.RemoveAll(i.unitNote())
	}
	return u, nil
}

// ParseProperties parses lines of the form name=value, as systemctl show prints them.
func ParseProperties(text string) map[string]string {
	properties := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
	}
	return properties
}

// unitQuery describes the server whose unit is wanted.
type unitQuery struct {
	pid                       int    // pid is 0 if the server is not running.
	group                     string // group is the postmaster's control group, which may also be that of sshd or cron.
	noted                     string // noted is the anonymous unit in which the server was last seen.
	dataDirectory, configFile string
}

// find searches the output of systemctl show, which has one paragraph for each unit.
func (q unitQuery) find(shown string) unit {
	var running, noted, defined unit
	for paragraph := range strings.SplitSeq(shown, "\n\n") {
		u := unit{properties: ParseProperties(paragraph)}
		u.name = u.properties["Id"]
		if state := u.properties["LoadState"]; u.name == "" || state == "not-found" || state == "masked" {
			continue
		}
		startsServer, isMain := q.isStartedBy(u), u.properties["MainPID"] == strconv.Itoa(q.pid)
		if q.pid != 0 && (isMain || (u.name == q.group && (startsServer || u.name == q.noted))) {
			running = u
			running.hasServer = true
		}
		if u.name == q.noted {
			noted = u
		}
		if startsServer && (defined.name == "" || u.name < defined.name) { // The order of the output varies.
			defined = u
		}
	}
	for _, u := range []unit{running, noted} {
		if u.name != "" {
			u.anonymous = u.name != defined.name
			return u
		}
	}
	return defined
}

func (q unitQuery) debianUnit() string {
	if version, name, ok := debianCluster(q.configFile); ok {
		return fmt.Sprintf("postgresql@%s-%s.service", version, name)
	}
	return ""
}

var (
	pgdata        = regexp.MustCompile(`(?:^|[\s"])PGDATA=([^\s"]+)|\s-D\s*([^\s;]+)`)
	serverProgram = regexp.MustCompile(`/(postgres|postmaster) |/pg_ctl (.* )?start `)
	// packagedUnit matches the units of Debian's, Red Hat's and the PostgreSQL project's packages.
	packagedUnit = regexp.MustCompile(`^postgresql(-[0-9]+)?(@.+)?\.service$`)
)

// isStartedBy reports whether a unit would start this server. Debian names its units after the cluster, and
// other units specify the data directory. So may the unit of a backup job.
func (q unitQuery) isStartedBy(u unit) bool {
	if u.name == q.debianUnit() {
		return true
	}
	if !packagedUnit.MatchString(u.name) && !serverProgram.MatchString(u.properties["ExecStart"]) {
		return false
	}
	matches := pgdata.FindAllStringSubmatch(u.properties["Environment"]+" "+u.properties["ExecStart"], -1)
	return slices.ContainsFunc(matches, func(m []string) bool {
		dir := filepath.Clean(m[1] + m[2])
		return dir == q.dataDirectory || (dir == filepath.Dir(q.configFile) && filepath.IsAbs(dir))
	})
}
