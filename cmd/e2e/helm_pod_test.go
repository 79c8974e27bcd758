package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestHelmPod runs pgherd as the chart's Pod does: with the rendered configuration, arguments and probes, as an
// arbitrary user, in a root directory without a shell. It has a network namespace of its own, because the
// chart's ports are fixed. make helm runs it.
func TestHelmPod(t *testing.T) {
	if os.Getenv("PGHERD_HELM") == "" {
		t.Skip("make helm runs this test")
	}
	if os.Getenv("PGHERD_HELM_POD") == "" {
		if os.Getuid() != 0 {
			pgtest.Unavailable(t, "chroot and network namespaces need root")
		}
		inner := exec.Command("unshare", "--net", "sh", "-c", `ip link set lo up && exec "$0" -test.run '^TestHelmPod$'`, os.Args[0])
		inner.Env = append(os.Environ(), "PGHERD_HELM_POD=1")
		if out, err := inner.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	pg := pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed()))
	pg.Exec(0, "CREATE ROLE shop LOGIN PASSWORD 'shop'")
	values := fmt.Sprintf("nodes.dns=db.test.,nodes.port=%d,monitor.user=bench,users.existingSecret=u,config.console.admin_users={admin},", pg.Node(0).Port)

	t.Run("wrong password", func(t *testing.T) {
		p := newPod(t, values+"monitor.existingSecret=s", "wrong")
		log := p.start()
		pgtest.Await(t, time.Minute, "the refusal", func() bool {
			return strings.Contains(log.String(), "password authentication failed") && p.passes(p.Spec.Containers[0].Liveness)
		})
		if p.passes(p.Spec.Containers[0].Startup) {
			t.Error("a Pod that has never reached a node passes its startup probe")
		}
	})
	t.Run("command that needs a shell", func(t *testing.T) {
		p := newPod(t, values+"config.monitor.password_command=/usr/bin/cat /token | tr -d x", "bench")
		out, err := p.command("check", "--config", "/etc/pgherd/config/pgherd.yaml").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "monitor.password_command: the command needs a shell") {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("token", func(t *testing.T) {
		p := newPod(t, values+`config.monitor.password_command=/usr/bin/cat "/token-$PGUSER"`, "bench")
		p.start()
		c := p.Spec.Containers[0]
		pgtest.Await(t, time.Minute, "the probes", func() bool { return p.passes(c.Startup) && p.passes(c.Readiness) && p.passes(c.Liveness) })
		for _, login := range []string{"user=shop password=shop dbname=bench", "user=admin password=admin dbname=pgpool"} {
			conn, err := pgx.Connect(t.Context(), "host=127.0.0.1 port=9999 "+login)
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.Close(context.Background())
		}
		pg.Stop(0)
		pgtest.Await(t, time.Minute, "the node to be missed", func() bool { return !p.passes(c.Startup) })
		if !p.passes(c.Readiness) || !p.passes(c.Liveness) {
			t.Error("the Pod leaves the Service while there is no primary")
		}
	})
}

// pod is the root directory of a container.
type pod struct {
	*testing.T
	podTemplate
	root string
}

// newPod renders the chart, and lays out the image and the volumes.
func newPod(t *testing.T, values, password string) *pod {
	out, err := exec.Command("helm", "template", "pgherd", chartDir, "--kube-version", "1.33.0", "--set", values).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p := &pod{T: t, root: t.TempDir()}
	for _, text := range strings.Split(string(out), "\n---\n") {
		var object struct {
			Kind string
			Data map[string]string
			Spec struct{ Template podTemplate }
		}
		p.must(yaml.Unmarshal([]byte(text), &object))
		if object.Kind == "Deployment" {
			p.podTemplate = object.Spec.Template
		}
		for name, data := range object.Data {
			p.put("/etc/pgherd/config/"+name, []byte(data), 0o644)
		}
	}
	for _, mount := range p.Spec.Containers[0].Mounts {
		switch mount.Name {
		case "state":
			p.must(os.MkdirAll(p.root+mount.Path, 0o755))
			p.must(os.Chmod(p.root+mount.Path, 0o777))
		case "monitor":
			p.put(mount.Path+"/password", []byte(password), 0o440)
		case "users":
			p.put(mount.Path+"/users.txt", []byte(`"admin" "admin"`), 0o440)
		}
	}
	p.put("/token-bench", []byte(password), 0o440)
	p.put("/etc/hosts", []byte("127.0.0.1 db.test db.test.\n"), 0o644)
	p.put("/dev/null", nil, 0o666)
	for path, source := range map[string]string{"/usr/bin/pgherd": program(t), "/usr/bin/cat": "/bin/cat"} {
		p.put(path, mustRead(t, source), 0o755)
		libraries, _ := exec.Command("ldd", source).Output() // A static program has none.
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			p.put(library, mustRead(t, library), 0o755)
		}
	}
	p.must(os.Chmod(p.root, 0o755))
	return p
}

func (p *pod) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *pod) put(path string, data []byte, mode os.FileMode) {
	p.must(os.MkdirAll(filepath.Dir(p.root+path), 0o755))
	p.must(os.WriteFile(p.root+path, data, mode))
}

// command runs as a user that has no name. The group 0 stands for the fsGroup that may read the Secrets.
func (p *pod) command(args ...string) *exec.Cmd {
	return &exec.Cmd{Path: "/usr/bin/pgherd", Args: append([]string{"pgherd"}, args...), Dir: "/", Env: []string{"PATH=/usr/bin"},
		SysProcAttr: &syscall.SysProcAttr{Chroot: p.root, Credential: &syscall.Credential{Uid: 1000660000}, Pdeathsig: syscall.SIGKILL}}
}

func (p *pod) start() *logTail {
	cmd, log := p.command(p.Spec.Containers[0].Args...), &logTail{}
	cmd.Stdout, cmd.Stderr = log, log
	p.must(cmd.Start())
	p.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if p.Failed() {
			p.Log(log.String())
		}
	})
	return log
}

func (p *pod) passes(check probe) bool {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://127.0.0.1:9187" + check.Get.Path)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return check.Get.Path != "" && response.StatusCode == http.StatusOK
}
