package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/sqlparse"
)

// Each command of the console must be in one of the following three tables, under the name that HELP shows.

// harmlessCommands run at any time, and no client may notice them. refusals lists the SQLSTATEs that they may return.
var harmlessCommands = map[string]struct{ sql, refusals string }{
	"CHECK":                   {"CHECK", ""},
	"RELOAD":                  {"RELOAD", ""},
	"SET":                     {"SET pool.size = 8; SET pool.client_idle_timeout = '5min'; SET pool.max_prepared_statements = 2", ""},
	"RESET":                   {"RESET pool.size", ""},
	"SHOW key":                {"SHOW pool.size", ""},
	"RECONNECT":               {"RECONNECT", ""},
	"WAIT_CLOSE":              {"RECONNECT bench; WAIT_CLOSE bench", ""},
	"RESET STATEMENTS":        {"RESET STATEMENTS", ""},
	"RESET CACHE":             {"RESET CACHE", "55000"},
	"LOG ROTATE":              {"LOG ROTATE", "55000"},
	"DUMP DIAGNOSTICS":        {"DUMP DIAGNOSTICS", ""},
	"HELP":                    {"HELP ALL", ""},
	"SELECT":                  {"SELECT count(*) FROM clients c JOIN servers s ON c.link = s.ptr", ""},
	"COPY":                    {"COPY (SELECT * FROM pool_sessions) TO STDOUT", ""},
	"PGPOOL SHOW":             {"PGPOOL SHOW ALL", ""},
	"PGPOOL SET":              {"PGPOOL SET client_idle_limit = 0", "0A000"},
	"PGPOOL RESET":            {"PGPOOL RESET ALL", "0A000"},
	"EXPLAIN ROUTE":           {"EXPLAIN ROUTE SELECT 1", "0A000"},
	"EXPLAIN RESTART CLUSTER": {"EXPLAIN RESTART CLUSTER", "55000"},
	"EXPLAIN PROMOTE NODE":    {"EXPLAIN PROMOTE NODE 1", nodeRefusals},
	"EXPLAIN RECOVER NODE":    {"EXPLAIN RECOVER NODE 1", nodeRefusals},
	"EXPLAIN ATTACH NODE":     {"EXPLAIN ATTACH NODE 1", nodeRefusals},
	"EXPLAIN DETACH NODE":     {"EXPLAIN DETACH NODE 1", nodeRefusals},
	"EXPLAIN RESTART NODE":    {"EXPLAIN RESTART NODE 1", nodeRefusals},
	"TERMINATE BACKEND":       {"TERMINATE BACKEND 1 ON NODE 1", nodeRefusals},
	"CANCEL JOB":              {"CANCEL JOB 1", "42704"},
	"KILL_CLIENT":             {"KILL_CLIENT 999999999", "42704"},
}

// nodeRefusals are the errors for a node that has been removed, or whose state does not suit the command.
const nodeRefusals = "42704 22023 55000"

// soakActions run one at a time. Those in lower case are not commands.
var soakActions = map[string]func(*soakRig){
	"restart beside a monitor": (*soakRig).restartBesideMonitor,
	"restart beside a console": (*soakRig).restartBesideConsole,
	"restart without a node":   (*soakRig).restartWithoutNode,
	"failed restart":           (*soakRig).failRestart,
	"failover":                 (*soakRig).failOver,
	"hangup":                   func(s *soakRig) { s.at.signal(syscall.SIGHUP) },

	"PAUSE":   func(s *soakRig) { s.hold("PAUSE", choose(s.random, "", "bench")) },
	"SUSPEND": func(s *soakRig) { s.hold("SUSPEND", "bench") },
	"KILL": func(s *soakRig) {
		defer s.allow(harm{pooledActor: dropped, tiedActor: dropped})()
		s.ask("KILL bench; RESUME bench")
	},
	"KILL CLIENT": func(s *soakRig) {
		victim := s.at.open("bench", "application_name=victim")
		s.restart(func() {})
		s.ask("KILL CLIENT " + s.ask("SELECT id FROM clients WHERE application_name = 'victim'"))
		if expectOn(victim, "SELECT 1", "1") == nil {
			s.Error("the client has survived KILL CLIENT")
		}
	},
	"DISABLE": func(s *soakRig) {
		defer s.allow(harm{pooledActor: "55000", tiedActor: "55000"})()
		s.ask("DISABLE bench")
		s.restart(func() {})
		s.ask("ENABLE bench")
	},
	"DETACH NODE": func(s *soakRig) {
		node := s.node("node_id", "standby")
		s.ask("DETACH NODE " + node + " GRACEFULLY")
		s.awaitProgress()
		s.ask("ATTACH NODE " + node)
	},
	"PROMOTE NODE":     func(s *soakRig) { s.stopPrimary("PROMOTE NODE " + s.node("node_id", "standby")) },
	"RESTART NODE":     func(s *soakRig) { s.ask("RESTART NODE " + s.node("node_id", "standby")) },
	"RESTART CLUSTER":  func(s *soakRig) { s.stopPrimary("RESTART CLUSTER") },
	"PAUSE FAILOVER":   func(s *soakRig) { s.ask("PAUSE FAILOVER; RESUME FAILOVER") },
	"ALTER SYSTEM SET": func(s *soakRig) { s.ask("ALTER SYSTEM SET work_mem = '5MB'; ALTER SYSTEM RESET work_mem") },
	"BLOCK STATEMENT": func(s *soakRig) {
		defer s.allow(harm{pooledActor: "55000 57014"})()
		s.ask(fmt.Sprintf("BLOCK STATEMENT '%s'; CANCEL STATEMENT '%[1]s'; UNBLOCK STATEMENT '%[1]s'", tenantQueryID()))
	},
	"LIMIT STATEMENT": func(s *soakRig) {
		s.ask("LIMIT STATEMENT '" + tenantQueryID() + "' TO 1")
		s.awaitProgress()
		s.ask("UNBLOCK STATEMENT '" + tenantQueryID() + "'")
	},
}

// otherCommands says which action includes a command, or why none does.
var otherCommands = map[string]string{
	"RESUME": "PAUSE", "ENABLE": "DISABLE", "ATTACH NODE": "DETACH NODE", "RESUME FAILOVER": "PAUSE FAILOVER",
	"ALTER SYSTEM RESET": "ALTER SYSTEM SET", "CANCEL STATEMENT": "BLOCK STATEMENT", "UNBLOCK STATEMENT": "BLOCK STATEMENT",
	"RECOVER NODE": "failover", "WAIT JOB": "failover",

	"SHUTDOWN":      "it would end the test",
	"KILL RECOVERY": "it concerns only a node that is out of service",
	"ADD MEMBER":    changesLayout, "REMOVE MEMBER": changesLayout,
	"START UPGRADE": changesLayout, "EXPLAIN START UPGRADE": changesLayout, "FINISH UPGRADE": changesLayout, "CANCEL UPGRADE": changesLayout,
}

const (
	changesLayout = "it needs further hosts or programs"
	dropped       = "57P01 closed"
)

func tenantQueryID() string {
	return sqlparse.New(8).Parse([]byte("SELECT current_setting('app.tenant')")).ID()
}

// node returns a column of pool_nodes for a random node with this role.
func (s *soakRig) node(column, role string) string {
	return choose(s.random, strings.Fields(s.ask("SELECT "+column+" FROM pool_nodes WHERE status = 'up' AND role = '"+role+"'"))...)
}

// hold checks that a command holds a client of the old process until RESUME.
func (s *soakRig) hold(command, database string) {
	client := s.at.open("bench", "sslmode=require")
	defer client.Close(s.Context())
	s.restart(func() {})
	console := s.at.open("pgpool", "").PgConn()
	defer console.Close(s.Context())
	s.must(askOn(console, command+" "+database))
	written := inBackground(func() error { return expectOn(client, "DELETE FROM loads WHERE false", "") })
	select {
	case err := <-written:
		s.Fatalf("%s has not held a client: %v", command, err)
	case <-time.After(300 * time.Millisecond):
	}
	s.must(askOn(console, "RESUME "+database))
	s.at.must(<-written)
}

func (s *soakRig) stopPrimary(command string) {
	defer s.allow(harm{tiedActor: dropped + " 57P03"})()
	s.ask(command)
}

func (s *soakRig) failOver() {
	const lost = dropped + " 57P02 57P03 40001 08006 08007"
	defer s.allow(harm{pooledActor: lost, tiedActor: lost})()
	s.at.awaitFailoverPossible()
	node := s.node("node_id", "primary")
	port, err := strconv.Atoi(s.node("port", "primary"))
	s.at.must(err)
	s.cluster.Kill(cluster.NodeID(s.at.nodeAt(port)))
	s.awaitAnswer("SELECT count(*) FROM pool_nodes WHERE role = 'primary' AND status = 'up' AND node_id <> "+node, "1")
	s.awaitAnswer("SELECT count(*) FROM pool_failover WHERE state = 'running' OR NOT lossless", "0")
	s.ask("WAIT JOB " + s.at.startJob("RECOVER NODE "+node+" WITH (background)"))
}

// restart replaces the member's process. It calls meanwhile as soon as the new process has the sockets.
func (s *soakRig) restart(meanwhile func()) {
	defer s.allow(harm{consoleActor: dropped})()
	old := *s.at.processRig
	old.rig = new(*old.rig)
	s.replaced = append(s.replaced, old)
	s.at.launchInto(func(stderr io.ReadCloser, log *logTail) {
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			if strings.Contains(lines.Text(), "taking over") {
				meanwhile()
			}
			fmt.Fprintln(log, lines.Text())
		}
	})
	s.ask("SHOW CLIENTS")
}

// restartBesideMonitor connects to a port that no actor uses, because a further connection could hide a hang.
func (s *soakRig) restartBesideMonitor() {
	member := s.at
	s.restart(func() {
		if err := pcpLoginAt(member.quietPCP, credentials{user: "ann", password: "secret"}); err != nil {
			s.Errorf("a PCP login during the restart: %v", err)
		}
		if _, err := member.ask("SHOW POOL_FAILOVER"); err != nil && sqlstate.Of(err) != sqlstate.AdminShutdown {
			s.Errorf("a view during the restart: %v", err)
		}
	})
}

func (s *soakRig) restartBesideConsole() {
	console, client := s.at.open("pgpool", ""), s.at.open("bench", "sslmode=require")
	defer client.Close(s.Context())
	s.restart(func() {})
	if _, err := askOn(console.PgConn(), "PAUSE"); err == nil || !console.IsClosed() {
		s.Fatalf("a console session has stayed with the old process, where PAUSE has returned %v", err)
	}
	s.must(askOn(client.PgConn(), "SHOW POOL_NODES"))
}

// restartWithoutNode removes the first standby, so that the restart changes the number of the second. One client has last
// read from each of them.
func (s *soakRig) restartWithoutNode() {
	ports := strings.Fields(s.ask("SELECT port FROM pool_nodes WHERE role = 'standby' AND status = 'up' ORDER BY node_id"))
	var checks []func() error
	for _, port := range ports {
		client, node := s.at.open("bench", "sslmode=disable"), s.ask("SELECT node_id FROM pool_nodes WHERE status = 'up' AND port = "+port)
		defer client.Close(s.Context())
		s.await("a read on node "+node, func() bool {
			return s.must(askOn(client.PgConn(), "/*pgherd: node="+node+"*/ SELECT port() FROM counter LIMIT 1")) == port
		})
		checks = append(checks, func() error { return expectOn(client, "DELETE FROM loads WHERE false", "") })
	}
	text, err := os.ReadFile(s.at.config)
	s.at.must(err)
	entry := regexp.MustCompile(`.*port: ` + ports[0] + `,.*\n`).FindString(string(text))
	s.reconfigure(entry, "")
	s.awaitAnswer("SELECT count(*) FROM pool_nodes WHERE status <> 'unused'", "2")
	s.restart(func() {})
	for _, check := range checks {
		s.at.must(check())
	}
	s.awaitProgress()
	s.reconfigure("monitor:", entry+"monitor:")
}

// reconfigure edits the files of all members. It replaces each at once, because a reload may read it at any time.
func (s *soakRig) reconfigure(old, new string) {
	for _, m := range s.members {
		text, err := os.ReadFile(m.config)
		m.must(err)
		m.write(m.config+".new", strings.Replace(string(text), old, new, 1))
		m.must(os.Rename(m.config+".new", m.config))
		s.must(m.ask("RELOAD"))
	}
}

// failRestart starts a process that gets the sockets, and then finds one of its ports in use. No actor may notice.
func (s *soakRig) failRestart() {
	text, err := os.ReadFile(s.at.config)
	s.at.must(err)
	s.at.write(s.at.config+".wrong", strings.Replace(string(text), s.at.http, s.at.pcp, 1))
	ctx, cancel := context.WithTimeout(s.Context(), soakPatience)
	defer cancel()
	out, _ := exec.CommandContext(ctx, s.at.program, "serve", "--takeover", "--config", s.at.config+".wrong").CombinedOutput()
	if !regexp.MustCompile(`(?s)taking over.*already in use`).Match(out) {
		s.Fatalf("the new process has not failed as planned: %s", out)
	}
	s.at.must(pcpLoginAt(s.at.quietPCP, credentials{user: "ann", password: "secret"}))
}
