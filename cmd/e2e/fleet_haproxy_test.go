package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestManualHAProxy checks that the manual's configuration keeps all clients on one member, through a takeover, a failure
// of that member and its return.
func TestManualHAProxy(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Program(t, "haproxy")
	httpPorts := map[string]int{"a": pgtest.FreePort(t), "b": pgtest.FreePort(t), "c": pgtest.FreePort(t)}
	config := func(name string) string {
		return fmt.Sprintf("routing: {see_outside_writes: false}\nhttp: {listen: '127.0.0.1:%d'}\n", httpPorts[name])
	}
	f := serveFleet(t, pgtest.Cluster(t, 1), "local", config, "a", "b", "c")
	front, stats := f.manualHAProxy(func(name string) int { return httpPorts[name] })
	before := f.wantClientsOn(front, "a")

	f.takeOver("a")
	f.wantClientsOn(front, "a")
	front.exec(before, "SELECT 1")

	f.members["a"].signal(syscall.SIGSTOP) // Like a host that has lost power, it closes no connection.
	f.await("HAProxy to give up member a", func() bool { return haproxyStatus(stats, "a") == "DOWN" })
	f.await("member b to write", func() bool {
		_, err := f.members["b"].psql("bench", "CREATE TEMP TABLE x ()")
		return err == nil
	})
	meanwhile := f.wantClientsOn(front, "b")

	f.members["a"].signal(syscall.SIGCONT)
	f.await("HAProxy to see member a again", func() bool { return haproxyStatus(stats, "a") == "UP" })
	f.wantClientsOn(front, "b")
	front.exec(before, "SELECT 1") // Failed checks close no connection, because all members can fail them at once.
	f.await("member b to read without asking the primary", func() bool {
		front.exec(meanwhile, "SET pgherd.consistency = global")
		front.exec(meanwhile, "SELECT 1")
		return f.query("SELECT asks_primary FROM pool_fleet WHERE name = 'b'") == "f"
	})
}

// TestManualHAProxyAfterPowerLoss checks that no client hangs on a member whose host has gone silent, whether it already
// waits for a reply or sends its query afterward.
func TestManualHAProxyAfterPowerLoss(t *testing.T) {
	pgtest.Long(t)
	pgtest.Program(t, "haproxy")
	f, l := startOnLAN(t, 0, []string{"a", "b", "c"}, "http: {listen: ':9187'}\n")
	front, _ := f.manualHAProxy(func(string) int { return 9187 })
	waiting, idle := f.wantClientsOn(front, "a"), f.wantClientsOn(front, "a")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	sleep := func(conn *pgx.Conn) <-chan error {
		return inBackground(func() error {
			_, err := conn.Exec(ctx, "SELECT pg_sleep(600)")
			return err
		})
	}
	results := map[string]<-chan error{"waiting": sleep(waiting)}
	f.await("the query to run", func() bool {
		return f.query("SELECT count(*) FROM pool_statements WHERE running > 0 AND query ~ 'pg_sleep'") == "1"
	})

	l.cut("a", "b", "c", "0", lanClients)
	results["idle"] = sleep(idle)
	for client, result := range results {
		err := <-result
		if hasHung := ctx.Err() != nil; hasHung || !errors.Is(err, pgconn.ErrConnClosed) {
			t.Errorf("the %s client got %v, want HAProxy to close its connection", client, err)
		}
	}
}

// manualHAProxy starts HAProxy with the manual's configuration and the rig's addresses. It returns a rig that connects
// through it, and the address at which it reports its state.
func (f *fleetRig) manualHAProxy(httpPort func(member string) int) (front *rig, stats string) {
	block := regexp.MustCompile("(?s)```haproxy\n(.*?)```").FindSubmatch(mustRead(f.T, "../../docs/fleet.md"))
	if block == nil {
		f.Fatal("the manual has no HAProxy configuration")
	}
	own, stats := fmt.Sprintf("127.0.0.1:%d", pgtest.FreePort(f)), fmt.Sprintf("127.0.0.1:%d", pgtest.FreePort(f))
	replacements := map[string]string{"bind :5432": "bind " + own}
	for i, name := range f.names {
		replacements[fmt.Sprintf("10.0.0.%d:9999 port 9187", 5+i)] = fmt.Sprintf("%s:%s port %d", f.all[name].host, f.all[name].port, httpPort(name))
	}
	text := string(block[1])
	for manual, here := range replacements {
		if !strings.Contains(text, manual) {
			f.Fatalf("the configuration lacks %q:\n%s", manual, text)
		}
		text = strings.Replace(text, manual, here, 1)
	}
	if all := regexp.MustCompile(`(?m)^ *(bind|server) `).FindAllString(text, -1); len(all) != len(replacements) {
		f.Fatalf("the configuration has an address that is not the rig's:\n%s", text)
	}
	pgtest.RunHAProxy(f, "global\n  stats socket ipv4@"+stats+" level user\n"+text, own)
	front = &rig{T: f.T, cluster: f.cluster, log: &logTail{}}
	front.host, front.port, _ = net.SplitHostPort(own)
	return front, stats
}

// haproxyStatus returns what HAProxy thinks of a member, or "" if it does not answer.
func haproxyStatus(stats, member string) string {
	conn, err := net.Dial("tcp", stats)
	if err != nil {
		return ""
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "show stat\n") // After an error, there is no answer.
	answer, _ := io.ReadAll(conn)
	const statusColumn = 17
	for line := range strings.Lines(string(answer)) {
		if strings.HasPrefix(line, "pgherd,"+member+",") {
			return strings.Split(line, ",")[statusColumn]
		}
	}
	return ""
}

// wantClientsOn opens more connections than there are members, checks that all of them reach one, and returns the last.
func (f *fleetRig) wantClientsOn(front *rig, member string) (last *pgx.Conn) {
	f.Helper()
	const clients = 6
	application := rand.Text()
	for range clients {
		last = front.open("bench", "application_name="+application)
	}
	f.expect(member, "SELECT count(*) FROM clients WHERE application_name = '"+application+"'", fmt.Sprint(clients))
	return last
}
