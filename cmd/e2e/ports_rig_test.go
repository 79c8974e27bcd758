package e2e

import (
	"context"
	"crypto/md5"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// portsRig is a pgherd with every kind of port open, in front of a node that trusts every user.
type portsRig struct {
	*rig
	authority *pgtest.Authority
	dir       string
	plainHTTP string // plainHTTP is a second HTTP port, without TLS.
}

// credentials describes how a client tries to log in.
type credentials struct {
	user, password string
	tls, direct    bool
	cert           certs.Files
}

// entrance is a way to log in. A port that is not in entrances fails TestEveryPortIsTested.
type entrance struct {
	name, key string
	hba       bool // hba is false for a port with a user list or a key of its own.

	// login returns nil if the client was let in.
	login func(*portsRig, credentials) error
}

func entrances() []entrance {
	protocol := func(key, options, prefix string) func(*portsRig, credentials) error {
		return func(r *portsRig, c credentials) error { return r.postgresLogin(key, options, prefix, c) }
	}
	return []entrance{
		{"client", "listen", true, protocol("listen", "dbname=bench", "")},
		{"console", "listen", true, protocol("listen", "dbname=pgpool", "")},
		{"proxy", "proxy_protocol.listen", true, protocol("proxy_protocol.listen", "dbname=bench", "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n")},
		{"wal", "wal.listen", true, protocol("wal.listen", "replication=true", "")},
		{"page", "http.listen", true, func(r *portsRig, c credentials) error { _, err := r.pageLogin(c); return err }},
		{"pcp", "pcp.listen", false, (*portsRig).pcpLogin},
		{"fleet", "fleet.listen", false, (*portsRig).fleetHandshake},
	}
}

func startPortsRig(t *testing.T, walUsers ...string) *portsRig {
	t.Helper()
	return startPortsRigOn(t, pgtest.NewAuthority(t), pgtest.Cluster(t, 0), walUsers...)
}

func startPortsRigOn(t *testing.T, authority *pgtest.Authority, on *pgtest.TestCluster, walUsers ...string) *portsRig {
	t.Helper()
	r := &portsRig{rig: &rig{T: t, cluster: on, log: &logTail{}}, authority: authority, dir: t.TempDir()}
	r.nodeHBA("host all all all trust\nhost replication all all trust")
	own, node := r.authority.Issue("pgherd", "127.0.0.1"), r.cluster.Node(0)
	for name, text := range map[string]string{
		"users.txt": `"bench" "bench"` + "\n" + `"listed" "secret"` + "\n", "ident.conf": "", "fleet.key": "the key of one member\n",
		"hba.conf": "host all,replication all all scram-sha-256\n", "pcp.conf": fmt.Sprintf("listed:%x\n", md5.Sum([]byte("secret"))),
		"pgherd.yaml": patientHealthCheck + fmt.Sprintf(`listen: ["127.0.0.1:0"]
nodes: [{host: %s, port: %d}]
monitor: {user: bench, password: bench, database: postgres}
state_dir: state
auth: {type: hba, hba_file: hba.conf, ident_file: ident.conf, users_file: users.txt, query_user: bench, scram_iterations: 1}
tls: {client: {sslmode: prefer, cert_file: %[3]q, key_file: %[4]q, ca_file: %[5]q}}
pool: {max_clients: 100, client_login_timeout: 10s}
console: {admin_users: [bench, listed]}
proxy_protocol: {listen: ["127.0.0.1:%[6]d"], from: [127.0.0.1/32]}
http: {listen: "127.0.0.1:%[7]d", cert_file: %[3]q, key_file: %[4]q}
pcp: {listen: ["127.0.0.1:%[8]d"], users_file: pcp.conf}
wal: {dir: %[12]q, listen: "127.0.0.1:%[9]d", users: [%[11]s]}
fleet: {name: a, secret_file: fleet.key, members: {a: "127.0.0.1:%[10]d"}}
`, node.Host, node.Port, own.Cert, own.Key, own.CA, pgtest.FreePort(t), pgtest.FreePort(t), pgtest.FreePort(t), pgtest.FreePort(t),
			pgtest.FreePort(t), strings.Join(append(walUsers, "listed"), ", "), filepath.Join(r.dir, "wal")),
	} {
		r.write(filepath.Join(r.dir, name), text)
	}
	r.serve(filepath.Join(r.dir, "pgherd.yaml"))
	r.awaitPrimary(cluster.NoNode)
	r.plainHTTP = r.serveHTTP().address
	r.awaitProblems(false)
	return r
}

func (r *portsRig) nodeHBA(lines string) {
	r.write(r.cluster.ConfigFile(0, "pg_hba.conf"), lines+"\n")
	r.cluster.Reload(0)
}

// reload replaces a file and reloads the configuration.
func (r *portsRig) reload(name, text string) {
	r.Helper()
	r.write(filepath.Join(r.dir, name), text)
	if _, err := r.app.Reload(); err != nil {
		r.Fatal(err)
	}
}

func (r *portsRig) edit(name, old, with string) {
	r.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, name))
	if err != nil || !strings.Contains(string(text), old) {
		r.Fatalf("%s lacks %s: %v", name, old, err)
	}
	r.reload(name, strings.Replace(string(text), old, with, 1))
}

// awaitProblems waits until all ports have a problem, or none has.
func (r *portsRig) awaitProblems(all bool) {
	r.Helper()
	pgtest.Await(r, 20*time.Second, fmt.Sprint("all ports to have problems: ", all), func() bool {
		for _, p := range r.app.Ports() {
			if (p.Problem != nil) != all {
				return false
			}
		}
		return true
	})
}

func (r *portsRig) address(key string) string {
	for _, p := range r.app.Ports() {
		if p.Key == key {
			return p.Address
		}
	}
	r.Fatalf("pgherd reports no port %s", key)
	return ""
}

// postgresLogin sends prefix, and then logs in by the PostgreSQL protocol.
func (r *portsRig) postgresLogin(key, options, prefix string, c credentials) error {
	return postgresLogin(r.Context(), r.address(key), options, prefix, c)
}

func postgresLogin(ctx context.Context, address, options, prefix string, c credentials) error {
	host, port, _ := net.SplitHostPort(address)
	options += map[bool]string{false: " sslmode=disable", true: " sslmode=require"}[c.tls]
	if c.direct {
		options += " sslnegotiation=direct"
	}
	cfg, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%s connect_timeout=60 sslcert='%s' sslkey='%s' %s", host, port, c.cert.Cert, c.cert.Key, options))
	if err != nil {
		return err
	}
	cfg.User, cfg.Password = c.user, c.password
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			_, err = io.WriteString(conn, prefix)
		}
		return conn, err
	}
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// pageLogin returns a function that runs a statement as the browser that has logged in.
func (r *portsRig) pageLogin(c credentials) (query func(string) error, err error) {
	base, secure := "http://"+r.plainHTTP, &tls.Config{InsecureSkipVerify: true}
	if c.tls {
		base = "https://" + r.address("http.listen")
	}
	if c.cert.Cert != "" {
		pair, err := tls.LoadX509KeyPair(c.cert.Cert, c.cert.Key)
		if err != nil {
			r.Fatal(err)
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	jar, _ := cookiejar.New(nil)
	browser := http.Client{Jar: jar, Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}}
	post := func(path, body string) error {
		response, err := browser.Post(base+path, "", strings.NewReader(body))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		answer, err := io.ReadAll(response.Body)
		if err == nil && strings.Contains(string(answer), `"error"`) {
			err = errors.New(string(answer))
		}
		return err
	}
	body, _ := json.Marshal(map[string]string{"User": c.user, "Password": c.password})
	return func(text string) error { return post("/page/query", text) }, post("/page/login", string(body))
}

func (r *portsRig) pcpLogin(c credentials) error {
	return pcpLoginAt(r.address("pcp.listen"), c)
}

func pcpLoginAt(address string, c credentials) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	salt := make([]byte, 9)
	_, _ = io.WriteString(conn, "M\x00\x00\x00\x04")
	if _, err := io.ReadFull(conn, salt); err != nil {
		return err
	}
	hash := func(text string) string { return fmt.Sprintf("%x", md5.Sum([]byte(text))) }
	body := c.user + "\x00" + hash(hash(hash(c.password)+c.user)+string(salt[5:])) + "\x00"
	_, _ = conn.Write(append(binary.BigEndian.AppendUint32([]byte{'R'}, uint32(4+len(body))), body+"X\x00\x00\x00\x04"...))
	answer, err := io.ReadAll(conn)
	if !strings.Contains(string(answer), "AuthenticationOK") {
		return fmt.Errorf("%q: %v", answer, err)
	}
	return nil
}

// fleetHandshake shows that the port answers. The tests of package fleet cover its key.
func (r *portsRig) fleetHandshake(credentials) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", r.address("fleet.listen"), &tls.Config{InsecureSkipVerify: true})
	if err == nil {
		_ = conn.Close()
	}
	return err
}
