package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// The first member of a demo's fleet is the pgherd process that every demo has. Each other member is a
// separate process with its own configuration file, log file and PID file.

const maxMembers = 5

// demoMember holds the values that differ between the members' configurations. configTemplate refers to
// its fields by name.
type demoMember struct {
	Port  int // Port is the client port.
	Page  int // Page is the HTTP port, or 0 for none.
	State string
	Name  string // Name is fleet.name, or "" if the demo has no fleet.
	Fleet string // Fleet is fleet.members in YAML syntax.
}

// demoMembers returns n members with consecutive client ports that start at port. ports[0] is the HTTP
// port, and the remaining ports are for fleet traffic.
func demoMembers(n, port int, ports []int) []demoMember {
	all := []demoMember{{Port: port, Page: ports[0], State: "state"}}
	if n == 1 {
		return all
	}
	var addresses []string
	for i := range n {
		name := string(rune('a' + i))
		if i > 0 {
			all = append(all, demoMember{Port: port + i, State: "state-" + name})
		}
		all[i].Name = name
		addresses = append(addresses, fmt.Sprintf("%s: '127.0.0.1:%d'", name, ports[1+i]))
	}
	for i := range all {
		all[i].Fleet = strings.Join(addresses, ", ")
	}
	return all
}

// writeMembers writes each member's configuration file. The first member's file comes last, because a
// demo that has it counts as complete.
func (m *maker) writeMembers(nodes []cluster.Node) error {
	if len(m.members) > 1 {
		if err := m.writeFile("fleet.key", rand.Text()+"\n", true); err != nil {
			return err
		}
	}
	for i, member := range slices.Backward(m.members) {
		text, err := demoConfig(member, nodes, m.roles)
		if err != nil {
			return err
		}
		name := "pgherd.yaml"
		if i > 0 {
			name = "pgherd-" + member.Name + ".yaml"
		}
		if err := m.writeFile(name, text, true); err != nil {
			return err
		}
	}
	return nil
}

// otherMemberNames returns the names of all members except the first.
func (d *demo) otherMemberNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.cfg.Fleet.Members)), func(name string) bool { return name == d.cfg.Fleet.Name })
}

func (d *demo) memberFile(name, ext string) string { return d.file("pgherd-" + name + ext) }

// startOtherMembers starts each additional member that is not running.
func (d *demo) startOtherMembers() error {
	for _, name := range d.otherMemberNames() {
		if _, running := readPidFile(d.memberFile(name, ".pid")); running {
			continue
		}
		cmd, err := d.spawn(d.memberFile(name, ".yaml"), d.memberFile(name, ".log"))
		if err != nil {
			return fmt.Errorf("member %s: %w", name, err)
		}
		go func() { _ = cmd.Wait() }() // The member's log says why it exited.
		if err := writePidFile(d.host, d.memberFile(name, ".pid"), cmd.Process.Pid); err != nil {
			return fmt.Errorf("member %s: %w; see %s", name, err, d.memberFile(name, ".log"))
		}
	}
	return nil
}

func (d *demo) stopOtherMembers(ctx context.Context) (err error) {
	for _, name := range d.otherMemberNames() {
		if p, running := readPidFile(d.memberFile(name, ".pid")); running {
			err = errors.Join(err, p.terminate(ctx))
		}
		err = errors.Join(err, terminateLockHolder(ctx, d.file("state-"+name)), d.host.RemoveAll(d.memberFile(name, ".pid")))
	}
	return err
}

// printFleetGuide prints the addresses of the other members and some commands to try.
func (d *demo) printFleetGuide() {
	others := d.otherMemberNames()
	if len(others) == 0 {
		return
	}
	d.printLine("\nThis pgherd is one of %d members of a fleet. Clients can connect to any member:", 1+len(others))
	for i, name := range others {
		d.printLine("  member %s  127.0.0.1:%d  log: %s", name, d.port()+1+i, d.memberFile(name, ".log"))
	}
	last := others[len(others)-1]
	d.printLine("  psql -h 127.0.0.1 -p %d -d pgpool -c 'SHOW POOL_FLEET'", d.port()+1)
	d.printLine("  kill -9 $(head -1 %s)  # the other members keep serving", host.ShellWord(d.memberFile(last, ".pid")))
	d.printLine("  %s serve --config %s  # start the member again", host.ShellWord(os.Args[0]), host.ShellWord(d.memberFile(last, ".yaml")))
}
