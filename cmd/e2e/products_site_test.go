package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const (
	siteNodes    = 3
	sitePassword = "a-long-Password-1"
	nobody       = 65534
)

// site is a cluster with synchronous replication, pgherd, and a place for a program in the system that
// scripts/install-products.sh has made. The program's role and database are both named app.
type site struct {
	*rig
	fleet     *fleetRig // fleet is nil with a single pgherd.
	tap       *tap
	root, dir string            // dir is the program's directory, as seen from inside root.
	variables map[string]string // variables is the environment of the program's commands.
	header    http.Header
	output    logTail
}

// admitApp adds the role app to a configuration.
func (r *rig) admitApp(path string) {
	r.write(filepath.Join(filepath.Dir(path), "users.txt"), `"bench" "bench"`+"\n"+`"app" "app"`+"\n")
	text, err := os.ReadFile(path)
	r.must(err)
	r.write(path, strings.Replace(string(text), ", scram_iterations: 1", "", 1)) // Gitea's driver refuses so few.
}

// newSite starts one pgherd, or three members with TLS behind HAProxy.
func newSite(t *testing.T, root, onLostTransaction string, inFleet bool) *site {
	r := &rig{T: t, log: &logTail{}, cluster: pgtest.Cluster(t, siteNodes-1, pgtest.WithShape(pgtest.Managed()),
		pgtest.WithSetting("shared_preload_libraries", "pg_stat_statements"), pgtest.WithSetting("hot_standby_feedback", "on"))}
	r.cluster.Exec(0, "CREATE EXTENSION pg_stat_statements; CREATE ROLE app LOGIN PASSWORD 'app'")
	extra := "failover: {synchronous: 1}\n" +
		"users: {app: {consistency: global, on_lost_transaction: " + onLostTransaction + "}}"
	dial := func() (net.Conn, error) { return net.Dial("tcp", net.JoinHostPort(r.host, r.port)) }
	var fleet *fleetRig
	if inFleet {
		fleet = serveFleet(t, r.cluster, "local", func(string) string { return clientTLS(t) + extra }, "a", "b", "c")
		for name, p := range fleet.members {
			p.admitApp(p.config)
			fleet.takeOver(name)
		}
		r = fleet.balancer()
		dial = func() (net.Conn, error) { return pgtest.DialTLS(net.JoinHostPort(r.host, r.port)) }
	} else {
		path := r.writeConfig(extra)
		r.admitApp(path)
		r.serve(path)
		r.awaitPrimary(cluster.NoNode)
	}
	r.mustPSQL("bench", "CREATE DATABASE app OWNER app ENCODING 'UTF8' TEMPLATE template0")

	dir, err := os.MkdirTemp(filepath.Join(root, "tmp"), "site")
	if err != nil {
		t.Fatal(err)
	}
	s := &site{rig: r, fleet: fleet, tap: startTap(t, dial), root: root,
		dir: "/tmp/" + filepath.Base(dir), header: http.Header{}}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil || t.Failed() {
			text := s.output.String()
			t.Log(err, text[max(0, len(text)-3000):])
		}
	})
	if err := os.Chown(dir, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	s.variables = map[string]string{"PATH": "/usr/bin:/usr/sbin:/opt/conda/bin", "HOME": s.dir, "USER": "nobody", "PASSWORD": sitePassword,
		"PGHOST": "127.0.0.1", "PGPORT": fmt.Sprint(s.tap.port), "PGUSER": "app", "PGPASSWORD": "app", "PGDATABASE": "app",
		"WEB_PORT": "8080", "OTHER_PORT": "8081"} // The test has a network of its own.
	s.awaitSynchronous()
	return s
}

func (s *site) awaitSynchronous() {
	s.awaitStreaming()
	pgtest.Await(s, time.Minute, "two synchronous standbys", func() bool {
		return s.mustPSQL("pgpool", "SELECT count(*) FROM pool_nodes WHERE replication_sync_state = 'quorum'") == "2\n"
	})
}

// configure writes a file of the program, with the values of the site's variables in place of @NAME@.
func (s *site) configure(path, text string) {
	for name, value := range s.variables {
		text = strings.ReplaceAll(text, "@"+name+"@", value)
	}
	s.write(filepath.Join(s.root, path), text)
	s.must(os.Chown(filepath.Join(s.root, path), nobody, nobody))
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// shell returns a command that runs a script as nobody. All of its processes and its shared memory end with the test.
func (s *site) shell(script string) *exec.Cmd {
	cmd := exec.CommandContext(s.Context(), "unshare", "--pid", "--ipc", "--fork", "--mount-proc", "--root", s.root, "--wd", s.dir,
		"--setuid", fmt.Sprint(nobody), "--setgid", fmt.Sprint(nobody), "bash", "-eo", "pipefail", "-c", script)
	for name, value := range s.variables {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Stdout, cmd.Stderr = &s.output, &s.output
	return cmd
}

func (s *site) run(script string) {
	s.Helper()
	s.must(s.shell(script).Run())
}

func (s *site) start(script string) {
	cmd := s.shell(script + " & wait")
	s.must(cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait() }) // It has been killed.
}

func (s *site) startPHP(directory string) {
	s.start("PHP_CLI_SERVER_WORKERS=4 php -q -d opcache.enable_cli=1 -d error_log=/dev/stderr -S 127.0.0.1:$WEB_PORT -t " + directory)
}

// eventually repeats a step until it succeeds, such as the first request to a program that is starting.
func (s *site) eventually(step func() error) {
	s.Helper()
	for end := time.Now().Add(90 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		if err := step(); err == nil || time.Now().After(end) {
			s.must(err)
			return
		}
	}
}

// fetch sends a request to the program, and returns the body of a successful response. The status 404 is errAbsent.
func (s *site) fetch(method, path, body string) (string, error) {
	request, err := http.NewRequestWithContext(s.Context(), method, "http://127.0.0.1:"+s.variables["WEB_PORT"]+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header, request.Close = s.header.Clone(), true
	response, err := (&http.Client{Timeout: 2 * time.Minute}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusNotFound:
		err = fmt.Errorf("%s: %w", path, errAbsent)
	case response.StatusCode >= http.StatusBadRequest:
		err = fmt.Errorf("%s: %s: %.300s", path, response.Status, text)
	}
	return string(text), err
}

// has returns a function that takes the results of fetch, and returns errAbsent if the body lacks a text.
func has(text string) func(string, error) error {
	return func(body string, err error) error {
		if err == nil && !strings.Contains(body, text) {
			return fmt.Errorf("%w: no %s in %.300s", errAbsent, text, body)
		}
		return err
	}
}

func succeeded(_ string, err error) error { return err }

// pages returns a product's browse function.
func (s *site) pages(paths ...string) func(int) error {
	return func(n int) error { return succeeded(s.fetch("GET", paths[n%len(paths)], "")) }
}
