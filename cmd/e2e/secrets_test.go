package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// marker is planted in every secret, in the output of every command, and in the constants of statements.
const marker = "hunter2"

// markedCommand returns a quoted shell command that has the marker, prints it in several lines, and ends as given.
func markedCommand(end string) string {
	return strconv.Quote("echo a: " + marker + " >&2; echo " + marker + " b >&2; " + end)
}

// TestSecretsStayHidden plants the marker, has the commands run and fail, and then searches everything that a
// monitoring account can reach, and the archive of pgherd bugreport.
func TestSecretsStayHidden(t *testing.T) {
	t.Parallel()
	httpAddress, pcpPort := fmt.Sprintf("127.0.0.1:%d", pgtest.FreePort(t)), strconv.Itoa(pgtest.FreePort(t))
	failing := markedCommand("exit 3")
	p := newProcess(t, 1, fmt.Sprintf(`http: {listen: %q}
pcp: {version: %q, listen: ["127.0.0.1:%s"], users_file: pcp.conf}
databases:
  fixed: {dbname: bench, user: bench, password: %[4]s, connect_query: "SELECT '%[4]s'"}
  token: {dbname: bench, user: bench, password_command: %[5]s}
recovery: {copy_command: %[5]s, recovery_user: bench, recovery_password: %[4]s}
failover: {fence_command: %[5]s, failover_command: %[5]s, failback_command: %[6]s, follow_primary_command: %[5]s}
fleet: {name: a, secret_file: fleet.key, members: {a: "127.0.0.1:%[7]d"}, on_leader: %[6]s, on_follower: %[5]s}
`, httpAddress, pcpVersion(t), pcpPort, marker, failing, markedCommand("true"), pgtest.FreePort(t)), pgtest.WithShape(pgtest.Managed()))
	dir := filepath.Dir(p.config)
	p.write(filepath.Join(dir, "pcp.conf"), "ann:5ebe2294ecd0e0f08eab7690d2a6ee69\n")
	p.write(filepath.Join(dir, "fleet.key"), marker+" is what the members share\n")
	p.write(filepath.Join(dir, "users.txt"), `"bench" "bench"`+"\n"+`"watcher" "watcher"`+"\n"+`"other" "`+marker+`"`+"\n")
	p.change("admin_users: [bench]", "admin_users: [bench], stats_users: [watcher]")
	p.change("password: bench,", "password_command: "+markedCommand("echo bench")+",")
	p.wantAllCommandsMarked()
	p.launch()
	p.awaitStreaming()
	p.installViews()

	p.mustPSQL("bench", "SELECT '"+marker+"'")
	p.mustPSQL("bench", "DO $$BEGIN PERFORM '"+marker+"'; END$$")
	p.mustPSQL("bench", "CREATE ROLE marked PASSWORD '"+marker+"'")
	p.mustPSQL("pgpool", "SET failover_command = 'echo "+marker+"; false'")
	for _, database := range []string{"token", "bench"} {
		if out, err := p.psql(database, "SELECT '"+marker+"'::int"); err == nil || (database == "token" && strings.Contains(out, marker)) {
			t.Errorf("a client of %s got %v: %s", database, err, out)
		}
	}
	for _, mistyped := range []string{"ALTER ROLE marked PASSWORD " + marker, `ALTER ROLE marked PASSWORD "` + marker + `"`} {
		session := p.open("bench", "") // It stays in pool_sessions with its last statement.
		p.exec(session, "BEGIN")
		if _, err := session.Exec(t.Context(), mistyped); err == nil {
			t.Errorf("%s has succeeded", mistyped)
		}
	}
	p.awaitConsole("SELECT query FROM pool_statements", "password "+marker)
	p.expectConsoleError("WAIT JOB "+p.startJob("RECOVER NODE 1 REBUILD FORCE WITH (background)"), marker)
	p.wantNoMarker(httpAddress, pcpPort)
	p.mustPSQL("pgpool", "RECOVER NODE 1 FOLLOW")
	p.awaitStreaming()
	p.cluster.AwaitCaughtUp(0, 1)
	p.cluster.Kill(0)
	p.awaitConsole("SELECT event FROM pool_events", "fence_command failed: exit status 3: a: "+marker)
	p.wantNoMarker(httpAddress, pcpPort)

	files := p.bugReport("PGPASSWORD=bench")
	for name, want := range map[string]string{"version.txt": "pgherd ", "configuration.txt": "failover.fence_command: ***", "check.csv": "verdict,",
		"views/pool_events.csv": "fence_command failed: exit status 3: ***", "views/pool_statements.csv": "$1", "stacks.txt": "reactor.(*Loop)",
		"heap.pprof": "inuse_space", "cpu.pprof": "nanoseconds"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q; missing.txt has: %s", name, want, files["missing.txt"])
		}
	}
	for _, login := range [][]string{{"PGPASSWORD=watcher", "PGUSER=watcher"}, {"PGPASSWORD=wrong"}} {
		if out, path, err := p.runBugReport(login); err == nil || !strings.Contains(out, "console.admin_users") || fileExists(path) {
			t.Errorf("with %s, pgherd bugreport returned %v: %s", login, err, out)
		}
	}
}

// TestBugReportAsInPod runs the command without the service's variables, with the password on its standard input. The
// statements have the marker where only a server can tell that it is no name.
func TestBugReportAsInPod(t *testing.T) {
	t.Parallel()
	p := startProcess(t)
	p.mustPSQL("bench", "SELECT relnatts FROM pg_class LIMIT 1")
	p.mustPSQL("bench", "SET app.token = "+marker)
	p.expectConsoleError("ALTER SYSTEM SET work_mem = "+marker, marker)
	if _, err := p.psql("bench", `SELECT 1 WHERE 'a' = "`+marker+`"`); err == nil {
		t.Error("a constant in double quotes was accepted")
	}
	p.change("password: bench,", `password: "${PGHERD_TEST_UNSET}",`)
	if err := runProgram(t.Context(), "serve", []string{"--config", p.config}, io.Discard); !strings.Contains(fmt.Sprint(err), "is not set") {
		t.Errorf("serve has returned %v", err)
	}
	run := func(input string) ([]byte, error) {
		cmd := exec.Command(p.program, "bugreport", "--config", p.config, "--port", p.port, "--output", "-", "--timeout", "1m")
		cmd.Env, cmd.Stdin = []string{}, strings.NewReader(input)
		return cmd.Output()
	}
	for _, input := range []string{"", "wrong\n"} {
		if out, err := run(input); err == nil || len(out) > 0 {
			t.Errorf("with the password %q: %d bytes, %v", input, len(out), err)
		}
	}
	files := p.unpackBugReport(run("bench\n"))
	for name, want := range map[string]string{"stacks.txt": "goroutine ", "missing.txt": "configuration.txt", "configuration.txt": "pool.size: 20",
		"views/pool_statements.csv": "select relnatts from pg_class", "views/pool_events.csv": "ALTER SYSTEM SET"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q: %s", name, want, files[name])
		}
	}
}

// wantAllCommandsMarked makes a new command key fail the test until it is planted too.
func (p *processRig) wantAllCommandsMarked() {
	cfg, err := config.Load(p.config)
	p.must(err)
	marked := map[string]bool{}
	for _, s := range cfg.Settings() {
		marked[s.Declared.Key] = marked[s.Declared.Key] || strings.Contains(s.Value, marker)
	}
	for _, d := range config.Declarations() {
		if d.Command && !marked[d.Key] && !strings.HasPrefix(d.Key, "clusters.") {
			p.Errorf("%s has no marker", d.Key)
		}
	}
}

// installViews creates the SQL views on the primary, for the monitoring account.
func (p *processRig) installViews() {
	n := p.cluster.Node(0)
	install := exec.Command("psql", "-X", "-v", "ON_ERROR_STOP=1", "-v", "host="+p.host, "-v", "port="+p.port, "-v", "user=watcher",
		fmt.Sprintf("host=%s port=%d user=bench password=bench dbname=bench", n.Host, n.Port))
	install.Stdin = strings.NewReader(sql.Views + "\nALTER USER MAPPING FOR CURRENT_USER SERVER pgherd OPTIONS (ADD password 'watcher');")
	if out, err := install.CombinedOutput(); err != nil {
		p.Fatalf("%v: %s", err, out)
	}
}

// wantNoMarker searches the views, the SQL views, PCP, the HTTP paths and the page.
func (p *processRig) wantNoMarker(httpAddress, pcpPort string) {
	p.Helper()
	search := func(where, text, proof string) {
		p.Helper()
		if at := strings.Index(text, marker); at >= 0 {
			p.Errorf("%s shows the marker: %s", where, text[max(0, at-200):at+len(marker)])
		} else if !strings.Contains(text, proof) {
			p.Errorf("%s lacks %q: %.500s", where, proof, text)
		}
	}
	script := "PGPOOL SHOW ALL; SHOW failover.fence_command; SHOW failover_command; SHOW wd_escalation_command; SHOW sr_check_password;\n"
	inSQL := ""
	for view := range strings.FieldsSeq(p.mustPSQL("pgpool", "SELECT name FROM pg_settings")) {
		script += fmt.Sprintf("SHOW %s; SELECT * FROM %[1]s;\n", view)
		inSQL += fmt.Sprintf("SELECT * FROM pgherd.%q;\n", view)
	}
	run := func(conninfo, script string) string {
		psql := exec.Command("psql", "-X", "-At", conninfo)
		psql.Stdin = strings.NewReader(script)
		out, _ := psql.CombinedOutput() // The output includes the errors.
		return string(out)
	}
	const hidden = "copy_command failed: exit status 3: ***"
	search("the console", run(p.dsn("pgpool", "user=watcher password=watcher"), script), hidden)
	if primary := p.cluster.Node(0); p.node(0)[4] == "up" {
		search("the SQL views", run(fmt.Sprintf("host=%s port=%d user=bench password=bench dbname=bench", primary.Host, primary.Port), inSQL), hidden)
	}

	passfile := filepath.Join(p.TempDir(), "pcppass")
	p.write(passfile, "*:*:ann:secret\n")
	for program, proof := range map[string]string{"pcp_pool_status": "failover_command", "pcp_node_info": "standby", "pcp_watchdog_info": "", "pcp_proc_info": ""} {
		pcp := exec.Command(pgtest.Program(p, program), "-h", "127.0.0.1", "-p", pcpPort, "-U", "ann", "-w", "-v")
		pcp.Env = append(os.Environ(), "PCPPASSFILE="+passfile)
		out, _ := pcp.CombinedOutput() // The output includes the errors.
		search(program, string(out), proof)
	}

	jar, _ := cookiejar.New(nil) // Without options, this cannot fail.
	client := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	body := func(response *http.Response, err error) string {
		p.must(err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		p.must(err)
		return string(text)
	}
	for path, proof := range map[string]string{"/metrics": "pgherd_", "/metrics/pgbouncer": "pgbouncer_", "/cluster": "members", "/patroni": "", "/readyz": "", "/primary": "", "/": ""} {
		search(path, body(client.Get("http://"+httpAddress+path)), proof)
	}
	body(client.Post("http://"+httpAddress+"/page/login", "application/json", strings.NewReader(`{"user": "watcher", "password": "watcher"}`)))
	search("the page", body(client.Post("http://"+httpAddress+"/page/query", "text/plain", strings.NewReader(script))), hidden)
}

func (p *processRig) runBugReport(env []string, flags ...string) (output, path string, err error) {
	path = filepath.Join(p.TempDir(), "report.tar.gz")
	cmd := exec.Command(p.program, append([]string{"bugreport", "--config", p.config, "--port", p.port, "--output", path, "--timeout", "1m"}, flags...)...)
	cmd.Env = append(append(os.Environ(), "PGUSER="), env...)
	out, err := cmd.CombinedOutput()
	return string(out), path, err
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// bugReport returns the files of a new archive, with the profiles decompressed, and asserts that none has the marker.
func (p *processRig) bugReport(env string, flags ...string) map[string]string {
	p.Helper()
	out, path, err := p.runBugReport([]string{env}, flags...)
	if err != nil {
		p.Fatalf("pgherd bugreport: %v: %s", err, out)
	}
	return p.unpackBugReport(os.ReadFile(path))
}

func (p *processRig) unpackBugReport(packed []byte, err error) map[string]string {
	p.Helper()
	decompress := func(data []byte, err error) []byte {
		p.must(err)
		if r, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
			data, err = io.ReadAll(r)
			p.must(err)
		}
		return data
	}
	files := map[string]string{}
	for archive := tar.NewReader(bytes.NewReader(decompress(packed, err))); ; {
		header, err := archive.Next()
		if err == io.EOF {
			return files
		}
		p.must(err)
		_, name, _ := strings.Cut(header.Name, "/")
		if files[name] = string(decompress(io.ReadAll(archive))); strings.Contains(files[name], marker) {
			p.Errorf("%s in the archive has the marker:\n%s", name, files[name])
		}
	}
}

// TestBugReportWithoutConsole checks the archives of a pgherd that cannot be reached, is frozen, and has crashed.
func TestBugReportWithoutConsole(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	p := startProcess(t)
	p.awaitStreaming()
	want := func(files map[string]string, name, part string) {
		t.Helper()
		if !strings.Contains(files[name], part) {
			t.Errorf("%s lacks %q; missing.txt has: %s", name, part, files["missing.txt"])
		}
	}
	want(p.bugReport("PGPASSWORD=bench", "--host", t.TempDir()), "stacks.txt", "reactor.(*Loop)")
	p.expect("bench", "SELECT 1", "1\n")

	p.signal(syscall.SIGSTOP)
	files := p.bugReport("PGPASSWORD=bench", "--timeout", "200ms")
	want(files, "process.txt", "T (stopped)")
	want(files, "missing.txt", "did not write its stacks")
	p.signal(syscall.SIGCONT)

	p.signal(syscall.SIGABRT)
	p.awaitExit()
	want(p.bugReport("PGPASSWORD=bench"), "crashes.txt", "SIGABRT")
	p.launch()
	want(p.bugReport("PGPASSWORD=bench"), "crashes.txt", "reactor.(*Loop)")
}
