package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const ldapEntries = `dn: dc=example
objectClass: organization
objectClass: dcObject
o: example

dn: uid=ann,dc=example
objectClass: person
objectClass: uidObject
cn: Ann
sn: A
userPassword: in the directory
`

// accessRule is a state of the HBA file and of the roles, and what it means for a client. The rules
// apply one after the other to the same pgherd.
type accessRule struct {
	name    string
	hba     string // hba has the lines without their type and databases.
	sql     string
	client  credentials
	refusal string // refusal is a part of the error, or "" if the client is let in.
}

func accessRules(r *portsRig) []accessRule {
	ldap, _ := pgtest.OpenLDAP(r, r.authority, ldapEntries, true)
	byLDAP := fmt.Sprintf(`all all ldap ldapserver=127.0.0.1 ldapport=%d ldapprefix="uid=" ldapsuffix=",dc=example"`, ldap)
	const scram, wrong = "all all scram-sha-256", "password"
	listed, ann := credentials{user: "listed", password: "secret"}, credentials{user: "ann", password: "first"}
	second := credentials{user: "ann", password: "second"}
	encrypted := credentials{user: "listed", password: "secret", tls: true}
	withCert := credentials{user: "ann", tls: true, cert: r.authority.Issue("ann")}
	return []accessRule{
		{"users file", scram, "CREATE USER listed; CREATE USER ann PASSWORD 'first'; CREATE ROLE staff ROLE ann", listed, ""},
		{"wrong password", scram, "", credentials{user: "listed", password: "guess"}, wrong},
		{"unknown user", scram, "", credentials{user: "stranger", password: "guess"}, wrong},
		{"auth.query", scram, "", ann, ""},
		{"md5", "all all md5", "", listed, ""},
		{"trust", "all all trust", "", credentials{user: "ann"}, ""},
		{"reject", "listed all reject\n" + scram, "", listed, "rejects"},
		{"other network", "all 10.0.0.0/8 scram-sha-256", "", listed, "no pg_hba.conf entry"},
		{"host name", "all localhost scram-sha-256", "", listed, ""},
		{"other host name", "all .example.invalid scram-sha-256", "", listed, "no pg_hba.conf entry"},
		{"member", "+staff all scram-sha-256", "", ann, ""},
		{"no member", "+staff all scram-sha-256", "", listed, "no pg_hba.conf entry"},
		{"TLS", scram, "", encrypted, ""},
		{"direct TLS", scram, "", credentials{user: "listed", password: "secret", tls: true, direct: true}, ""},
		{"cleartext over TLS", "all all password", "", encrypted, ""},
		{"hostssl without TLS", "ssl " + scram, "", listed, "no pg_hba.conf entry"},
		{"certificate", "ssl all all cert", "", withCert, ""},
		{"other certificate", "ssl all all cert", "", credentials{user: "listed", tls: true, cert: withCert.cert}, "certificate authentication failed"},
		{"no certificate", "ssl " + scram + " clientcert=verify-ca", "", encrypted, "requires a valid client certificate"},
		{"LDAP", byLDAP, "", credentials{user: "ann", password: "in the directory", tls: true}, ""},
		{"wrong LDAP password", byLDAP, "", credentials{user: "ann", password: "first", tls: true}, "LDAP authentication failed"},
		{"old password", scram, "ALTER USER ann PASSWORD 'second'", ann, wrong},
		{"new password", scram, "", second, ""},
		{"NOLOGIN by auth.query", scram, "ALTER USER ann NOLOGIN", second, "not permitted to log in"},
		{"NOLOGIN with a certificate", "ssl all all cert", "", withCert, "not permitted to log in"},
		{"NOLOGIN in the users file", scram, "ALTER USER listed NOLOGIN", listed, "not permitted to log in"},
		{"expired by auth.query", scram, "ALTER USER ann LOGIN VALID UNTIL '2001-01-01'", second, wrong},
		{"expired with a certificate", "ssl all all cert", "", withCert, ""},
		{"expired in the users file", scram, "ALTER USER listed LOGIN VALID UNTIL '2001-01-01'", listed, wrong},
		{"valid again", scram, "ALTER USER listed VALID UNTIL 'infinity'", listed, ""},
	}
}

// TestAccessOnEveryPort checks that every access rule has the same effect on every port, starting with
// the RELOAD.
func TestAccessOnEveryPort(t *testing.T) {
	t.Parallel()
	r := startPortsRig(t, "ann")
	for _, rule := range accessRules(r) {
		lines := ""
		for line := range strings.Lines(rule.hba) {
			rest, ssl := strings.CutPrefix(line, "ssl ")
			lines += map[bool]string{false: "host", true: "hostssl"}[ssl] + " all,replication " + rest
		}
		r.reload("hba.conf", lines+"\n")
		if rule.sql != "" {
			r.cluster.Exec(0, rule.sql)
			pgtest.Await(t, 20*time.Second, "the next login to look at the roles again", func() bool {
				return !r.app.AccountUpToDate(pool.Account{Database: "bench", User: rule.client.user})
			})
		}
		for _, e := range slices.DeleteFunc(entrances(), func(e entrance) bool { return !e.hba }) {
			err := e.login(r, rule.client)
			if (err == nil) != (rule.refusal == "") || err != nil && !strings.Contains(err.Error(), rule.refusal) {
				t.Errorf("%s on the %s port: got %v, want %q", rule.name, e.name, err, rule.refusal)
			}
		}
	}
}

// TestEveryPortIsTested checks that every key that opens a port is listed in entrances, and that CHECK
// reports a failed port.
func TestEveryPortIsTested(t *testing.T) {
	t.Parallel()
	r := startPortsRig(t)
	keys := 0
	for _, s := range r.app.Config().Settings() {
		if strings.HasSuffix(s.Key, "listen") {
			keys++
			r.address(s.Key)
			if !slices.ContainsFunc(entrances(), func(e entrance) bool { return e.key == s.Key }) {
				t.Errorf("add %s to entrances", s.Key)
			}
		}
	}
	if ports := r.app.Ports(); keys != len(ports) {
		t.Errorf("%d keys open the ports %v", keys, ports)
	}
	r.app.ClosePorts()
	if out := r.mustPSQL("pgpool", "CHECK"); !strings.Contains(out, "pcp.listen|failed|"+r.address("pcp.listen")+" does not accept connections") {
		t.Errorf("CHECK says:\n%s", out)
	}
}

// TestSilentConnectionsOnEveryPort checks that silent connections beyond a port's limit neither lock
// out a client nor stay open.
func TestSilentConnectionsOnEveryPort(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startPortsRig(t)
	r.cluster.Exec(0, "CREATE USER listed")
	var watchers sync.WaitGroup
	defer watchers.Wait()
	for _, e := range entrances() {
		const extra = 20
		var closed atomic.Int32
		beforeTimeout := time.Now().Add(9 * time.Second) // No login timeout of 10 s can have expired by then.
		for range listener.Limit() + extra {
			conn, err := net.Dial("tcp", r.address(e.key))
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			watchers.Go(func() {
				defer conn.Close()
				if _, err := io.ReadAll(conn); os.IsTimeout(err) {
					t.Errorf("the %s port keeps a silent connection open", e.name)
				}
				closed.Add(1)
			})
		}
		// Two entrances may share a port, so the next one's connections could displace a login that is still running.
		if err := e.login(r, credentials{user: "listed", password: "secret", tls: true}); err != nil {
			t.Errorf("the %s port: %v", e.name, err)
		}
		watchers.Go(func() {
			deadline := time.Now().Add(2 * time.Second)
			if e.name != "fleet" && deadline.Before(beforeTimeout) { // The fleet's timeout is only 3 s.
				deadline = beforeTimeout
			}
			for ; closed.Load() < extra; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Errorf("the %s port has closed only %d connections to stay within its limit", e.name, closed.Load())
					return
				}
			}
		})
	}
}

// TestGuessingOnEveryPort checks that every port refuses further password attempts for a user once too
// many are waiting, while another user at the same address can log in.
func TestGuessingOnEveryPort(t *testing.T) {
	t.Parallel()
	r := startPortsRig(t)
	r.cluster.Exec(0, "CREATE USER listed")
	var guesses sync.WaitGroup
	defer guesses.Wait()
	for _, e := range slices.DeleteFunc(entrances(), func(e entrance) bool { return e.name == "fleet" }) {
		var throttled atomic.Bool
		for range 25 {
			guesses.Go(func() {
				err := e.login(r, credentials{user: "victim of " + e.name, password: "guess"})
				if err != nil && strings.Contains(err.Error(), "too many failed logins") {
					throttled.Store(true)
				}
			})
		}
		pgtest.Await(t, time.Minute, "the "+e.name+" port to refuse further guesses", throttled.Load)
		if err := e.login(r, credentials{user: "listed", password: "secret"}); err != nil {
			t.Errorf("another user on the %s port: %v", e.name, err)
		}
	}
}

// TestShortageOnEveryPort checks that every port reports a shortage of file descriptors and accepts
// connections again afterward. It changes a limit of the whole process, so it cannot run in parallel.
func TestShortageOnEveryPort(t *testing.T) {
	r := startPortsRig(t)
	r.cluster.Exec(0, "CREATE USER listed")
	sockets := map[int]netip.AddrPort{}
	for _, p := range r.app.Ports() {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
		sockets[fd] = netip.MustParseAddrPort(p.Address)
	}
	func() {
		var limit unix.Rlimit
		if err := errors.Join(unix.Getrlimit(unix.RLIMIT_NOFILE, &limit), unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: limit.Max})); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) }()
		for fd, to := range sockets {
			if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}); err != nil && err != unix.EINTR {
				t.Fatal(err)
			}
		}
		r.awaitProblems(true)
	}()
	r.awaitProblems(false)
	for _, e := range entrances() {
		if err := e.login(r, credentials{user: "listed", password: "secret", tls: true}); err != nil {
			t.Errorf("the %s port: %v", e.name, err)
		}
	}
}

// TestPageLoginEnds checks that a web page login is invalidated by any change that would refuse it or
// alter its privileges.
func TestPageLoginEnds(t *testing.T) {
	t.Parallel()
	r := startPortsRig(t)
	r.cluster.Exec(0, "CREATE USER ann PASSWORD 'secret'; CREATE USER bob PASSWORD 'secret'; CREATE USER eve PASSWORD 'secret'")
	for _, c := range []struct {
		user, password string
		change         func()
	}{
		{"ann", "secret", func() { r.cluster.Exec(0, "ALTER USER ann PASSWORD 'other'") }},
		{"bob", "secret", func() { r.cluster.Exec(0, "ALTER USER bob NOLOGIN") }},
		{"eve", "secret", func() { r.edit("hba.conf", "host", "host all eve all reject\nhost") }},
		{"listed", "secret", func() { r.edit("users.txt", `"secret"`, `"other"`) }},
		{"listed", "other", func() { r.edit("pgherd.yaml", "[bench, listed]", "[bench]") }},
	} {
		query, err := r.pageLogin(credentials{user: c.user, password: c.password})
		r.edit("hba.conf", "host", "host") // A reload alone ends nothing.
		if err = cmp.Or(err, query("SELECT 1")); err != nil {
			t.Fatalf("%s: %v", c.user, err)
		}
		c.change()
		if err := query("SELECT 1"); err == nil || !strings.Contains(err.Error(), "log in") {
			t.Errorf("%s after the change: %v", c.user, err)
		}
		if err := query("SHOW POOL_NODES"); err != nil {
			t.Errorf("without a login: %v", err)
		}
	}
}
