package migration

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
)

var rewrite = flag.Bool("rewrite", false, "write the imported configurations to testdata")

// fakeNetwork answers for the servers in the map, and for a Patroni at 10.0.0.10.
type fakeNetwork map[string]Server

func (n fakeNetwork) Identify(targets []Target) (all []Server) {
	for _, t := range targets {
		all = append(all, n[t.Address])
	}
	return all
}

func (fakeNetwork) PatroniMembers(url string) ([]Member, error) {
	if url != "http://10.0.0.10:8008" {
		return nil, errors.New("connection refused")
	}
	return []Member{{"10.0.0.10:5432", false}, {"10.0.0.11:5432", true}}, nil
}

// exampleServers has a primary with a standby, and an unrelated primary.
func exampleServers() fakeNetwork {
	return fakeNetwork{"db1.example:5432": {SystemID: "1", Started: "a"}, "db2.example:5432": {SystemID: "1", Started: "b", Standby: true},
		"db9.example:5432": {SystemID: "9", Started: "c"}}
}

var exampleFiles = []string{"bouncer/pgbouncer.ini", "rules/pgbouncer.ini", "proxied/pgbouncer.ini", "proxied/haproxy.cfg",
	"pool/pgpool.conf", "patroni/patroni.yml"}

// TestRead checks that each configuration is imported as its golden file says, and that pgherd can load
// the result.
func TestRead(t *testing.T) {
	t.Parallel()
	for _, file := range exampleFiles {
		path := filepath.Join("testdata", file)
		result, err := Read(path, Options{KeyFile: "testdata/pool/key", HAProxy: "testdata/proxied/haproxy.cfg", Network: exampleServers()})
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		got.WriteString(result.Config)
		for _, name := range slices.Sorted(maps.Keys(result.Files)) {
			text := result.Files[name]
			if (name == "fleet.key" || name == "monitor.password" && result.NewMonitor) && len(text) > 20 {
				text = "(random)\n"
			}
			got.WriteString("---- " + name + "\n" + text)
		}
		fmt.Fprintf(&got, "---- warnings\n%s\n---- notes\n%s\n---- no counterpart\n%s\n", strings.Join(result.Warnings, "\n"),
			strings.Join(result.Notes, "\n"), strings.Join(result.NoEquivalent, "\n"))
		golden := path + ".made"
		if *rewrite {
			if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(golden); err != nil || got.String() != string(want) {
			t.Errorf("%v: %s becomes\n%s", err, file, got.String())
		}
		load(t, result)
	}
}

// load checks that pgherd accepts a result.
func load(t *testing.T, result *Result) {
	t.Helper()
	dir := t.TempDir()
	result.Files["pgherd.yaml"] = result.Config
	for name, text := range result.Files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := config.Load(filepath.Join(dir, "pgherd.yaml")); err != nil {
		t.Errorf("%v in\n%s", err, result.Config)
	}
}

// readString converts a file with the given contents. Its directory also has two failover scripts.
func readString(t *testing.T, contents string) (*Result, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"f": contents, "failover.sh": "ssh $1 pg_ctl promote\n", "mail.sh": "# Patroni will promote.\nmail dba\n", "haproxy": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Read(filepath.Join(dir, "f"), Options{Network: exampleServers(), HAProxy: filepath.Join(dir, "haproxy"), KeyFile: "testdata/pool/key"})
}

// TestSettings checks single settings and defaults. Each must leave its mark in the configuration or in
// the warnings, and a text that begins with ! must appear in neither.
func TestSettings(t *testing.T) {
	t.Parallel()
	const (
		bouncer = "[databases]\napp = host=db1.example\n[pgbouncer]\n"
		lookup  = bouncer + "auth_user = asker\nauth_query = "
		pool    = "backend_hostname0 = 'db1.example'\nbackend_hostname1 = 'db2.example'\n"
		proxy   = "listen pg\n bind :5000\n server a db1.example:5432\n"
	)
	for text, wants := range map[string][]string{
		bouncer:                                                     {"mode: session", "listen: ['/tmp:6432']", "by: others", "only_listed_databases: true", "type: reject"},
		bouncer + "server_lifetime = 0":                             {"server_lifetime: 1ms"},
		bouncer + "client_login_timeout = 0":                        {"client_login_timeout: 10m"},
		bouncer + "default_pool_size = 0":                           {"size: 100"},
		bouncer + "unix_socket_mode = 504":                          {`unix_socket_mode: "0770"`},
		bouncer + "disable_pqexec = 1":                              {"pgherd accepts simple queries"},
		bouncer + "auth_type = pam":                                 {"type: passthrough", "does not use PAM"},
		bouncer + "listen_addr = *, 10.0.0.1":                       {"listen: [':6432', '/tmp:6432']"},
		bouncer + "no_such_thing = 1":                               {"no_such_thing is not a known parameter"},
		bouncer + "client_tls_ciphers = HIGH":                       {"!ciphers"},
		bouncer + "server_tls_ciphers = HIGH":                       {"server_tls_ciphers was not imported"},
		bouncer + "server_tls_ca_file = /ca":                        {"!ca_file"},
		bouncer + "server_tls_sslmode = verify-ca":                  {"ca_file: /etc/"},
		bouncer + "[peers]\n2 = host=b port=7":                      {"peers: ['b:7']"},
		bouncer + "[users]\nann = query_timeout=0":                  {"ann: {}"},
		bouncer + "[databases]\npgpool = host=a":                    {"database: pgbouncer"},
		bouncer + "[databases]\napp = host=a":                       {"host: a", "!db1"},
		bouncer + "[databases]\nb = user=u password=$A1b":           {"password: $A1b"},
		bouncer + "reserve_pool_size = 5\nreserve_pool_timeout = 0": {"!reserve"},

		bouncer + "[databases]\nb = host=a auth_user=asker":                                       {"auth_user: asker", "!query_user"},
		lookup + "SELECT * FROM look($1)":                                                         {"FROM public.look($1)", `database: '*'`, "without a schema"},
		lookup + "SELECT u, p FROM users WHERE u = $1":                                            {"FROM public.users WHERE"},
		lookup + "SELECT * FROM s.look($1)":                                                       {"!public"},
		lookup + "SELECT usename, passwd FROM pg_shadow WHERE usename=$1":                         {"!public"},
		lookup + "SELECT s.f($1)\nauth_dbname = a\n[databases]\na = host=db9.example dbname=real": {"database: real", "looks them up on db1.example"},

		pool:                                                                 {"by: others", "primary_reads: weight", "allow_sql_comments: false", "admin_users: [postgres]", "weight: 0"},
		pool + "load_balance_mode = off":                                     {"mode: session", "load_balance_mode: false"},
		pool + "master_slave_mode = on":                                      {"load_balance_mode: false"},
		pool + "reserved_connections = 2":                                    {"max_clients: 30"},
		pool + "connection_cache = off":                                      {`server_reset_query: ""`},
		pool + "#port = 5433":                                                {"/var/run/postgresql:5433"},
		pool + "memory_cache_enabled = on":                                   {"size: 64MB", "the result cache"},
		pool + "ssl_ciphers = 'HIGH:MEDIUM'":                                 {"!ciphers"},
		pool + "sr_check_user = 'a'":                                         {"!password_file: "},
		pool + "failover_command = './mail.sh %d'":                           {"by: others", "does not seem to promote"},
		pool + "failover_command = './missing.sh %d'":                        {"by: pgherd", "assumed that it promotes"},
		pool + "failover_command = './failover.sh %d'":                       {"by: pgherd", "auto_failback: false", "!assumed"},
		pool + "failover_command = './failover.sh'\nhealth_check_period = 5": {"period: 5s", "timeout: 20s", "max_retries: 0"},
		pool + "failover_command = './failover.sh'\nbackend_flag0 = 'ALWAYS_MASTER|DISALLOW_TO_FAILOVER'": {"by: others", "flag: ALWAYS_PRIMARY"},
		pool + "use_watchdog = on\nwd_hostname = 'b'\nother_pgpool_hostname0 = 'a'\ndelegate_IP = '10.0.0.9'\nif_up_cmd = 'ifconfig en1:0 inet $_IP_$ netmask 255.255.0.0'": {
			"name: b", "members: {a: 'a:9000', b: 'b:9000'}", "virtual_ip: 10.0.0.9/16", "interface: en1", "auto: false"},
		pool + "use_watchdog = on\nhostname0 = 'a'\ndelegate_ip = '10.0.0.9'\nif_up_cmd = '/bin/true'": {"delegate_ip was not imported", "!virtual_ip: "},

		proxy + " tcp-request connection reject if !{ src 10.0.0.0/8 }":   {"accepts clients from every address"},
		proxy + " server b db2.example:5432 disabled":                     {"!db2"},
		proxy + "listen pg_read\n bind :5001\n server b db2.example:5432": {"listen: [':5000']", "section pg_read on :5001"},
		"scope: a\npostgresql: {listen: '*:5433'}":                        {"host: 127.0.0.1, port: 5433", "lists only this member"},
	} {
		result, err := readString(t, text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		_, body, _ := strings.Cut(result.Config, "\n") // The first line has the path.
		got := body + strings.Join(result.Warnings, "\n")
		for _, want := range wants {
			if mark, absent := strings.CutPrefix(want, "!"); strings.Contains(got, mark) == absent {
				t.Errorf("%q: want %q in\n%s", text, want, got)
			}
		}
		load(t, result)
	}
}

// TestGroupServers checks that only evidence puts servers into one cluster.
func TestGroupServers(t *testing.T) {
	t.Parallel()
	servers := map[string]Server{
		"p": {SystemID: "1", Started: "a"}, "alias": {SystemID: "1", Started: "a"}, "s": {SystemID: "1", Started: "b", Standby: true},
		"copy": {SystemID: "1", Started: "c"}, "q": {SystemID: "2", Started: "a"},
	}
	for lists, want := range map[string]string{
		"p q p":     "p q p",
		"p s":       "p,s s",
		"s alias p": "s alias,s alias,s",
		"p copy s":  "p copy s",
		"q s":       "q s",
		"x y p":     "x y p",
		"x,y y,x y": "x,y x,y y",
		"s,p p":     "s,p s,p",
	} {
		var in [][]string
		var got []string
		for _, list := range strings.Fields(lists) {
			in = append(in, config.SplitList(list))
		}
		for _, g := range groupServers(in, servers) {
			got = append(got, strings.Join(g.addresses, ","))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s became %s, want %s", lists, got, want)
		}
	}
}

// TestBadFiles checks that invalid files are rejected with an error that gives the location and
// contains no password.
func TestBadFiles(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"[databases]\nx y": ":2: expected name = value",
		"[databases]\n":    "no database",
		"[databases]\na = host=b\n%include missing.ini": ":3: open",
		"[databases]\na = host=b\n%include f":           "included files are nested more than",
		"\n":                                            "is empty",
		"port = 9999":                                   "no backend_hostname0",
		"port = \u00a09999":                             ":1: the line contains a non-ASCII space",
		"port = \"9999\"":                               ":1: expected name = value",
		"port =":                                        ":1: expected name = value",
		"[pgbouncer]\nlisten_port = \"1\"":              ":2: PgBouncer treats quotes",
		"[pgbouncer]\nlisten_port = \xff":               ":2: not UTF-8",
		"sr_check_password = 'secret":                   ":1: expected name = value",

		"[databases]\na = postgres://u:secret@h/d?x=1":                               ":2: the settings of a are malformed",
		"[databases]\na = db1:5432":                                                  ":2: the settings of a are malformed",
		"[databases]\na = host=b password='secret":                                   ":2: the settings of a are malformed",
		"[databases]\na = host=b ; old":                                              ":2: the settings of a are malformed",
		"[databases]\na = dbname= host=b":                                            ":2: the settings of a are malformed",
		"[databases]\na = dbname=a;host=b":                                           ":2: the settings of a are malformed",
		"[databases]\na = host=''":                                                   ":2: the settings of a are malformed",
		"[databases]\na = hots=b":                                                    ":2: a has a setting that PgBouncer does not know",
		"[databases]\na = host=b:5432":                                               "is not a host name",
		"[databases]\na = host=b port=x":                                             "is not a port number",
		"[databases]\na = host=b pool_size=x":                                        "not a valid value of pool_size",
		"[databases]\na = host={{ db }}":                                             ":2: the line contains a placeholder",
		"[databases]\na = host=db1.example,db9.example":                              "belong to different clusters",
		"[databases]\na = host=b\n[pgbouncr]":                                        ":3: unknown section",
		"[pgbouncer]\npool_mode = session ; old":                                     ":2: PgBouncer treats a comment",
		"backend_hostname0 = 'a'\nbackend_clustering_mode = 'native_replication'":    ":2: the clustering mode is native_replication",
		"backend_hostname0 = 'a'\nreplication_mode = on":                             ":2: the clustering mode is native_replication",
		"backend_hostname0 = 'db1.example'\nbackend_hostname1 = 'db9.example'":       "belong to different clusters",
		"backend_hostname0 = 'a'\nssl = maybe":                                       ":2: ssl must be on or off",
		"scope: a\npostgresql: secret":                                               "could not read Patroni's configuration",
		"scope: a":                                                                   "neither postgresql.connect_address",
		"listen web\n bind :80\n server a a:80":                                      "seems to lead to PostgreSQL",
		"listen r\n bind :1\n option httpchk /replica\n server a a:5432":             "leads only to standbys",
		"listen a\n bind :1\n server a a:5432\nlisten b\n bind :2\n server b b:5432": "choose one with --section",
	} {
		if _, err := readString(t, text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, file := range exampleFiles {
		text, err := os.ReadFile(filepath.Join("testdata", file))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(t.TempDir(), "f")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _ = Read(path, Options{Network: exampleServers()}) // Read must return and must not panic.
		if sections, err := readHAProxy(path); err == nil {
			sections.behind("localhost:5000")
		}
		newDraft("", path, Options{}).parseHBA(path, text)
	})
}

// TestMappedParametersHaveCounterparts checks the import against the table of Pgpool-II's parameters.
func TestMappedParametersHaveCounterparts(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../internal/config/testdata/parameter_names.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "### Pgpool-II parameters\n")
	table, _, _ = strings.Cut(table, "###")
	firstColumn := strings.Join(regexp.MustCompile("(?m)^\\| `[^|]*").FindAllString(table, -1), "")
	imported := 0
	for _, name := range regexp.MustCompile(`\w+`).FindAllString(firstColumn, -1) {
		result, err := readString(t, "backend_hostname0 = 'db1.example'\nsr_check_user = 'a'\n"+name+" = 1\n")
		if err != nil { // The parameter needs another kind of value.
			continue
		}
		imported++
		if slices.Contains(result.NoEquivalent, name) {
			t.Errorf("%s is said to have no counterpart", name)
		}
	}
	if imported < 40 {
		t.Errorf("only %d parameters were imported", imported)
	}
}
