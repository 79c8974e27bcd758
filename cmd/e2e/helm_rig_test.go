package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// apiServer is a Kubernetes API server on 127.0.0.1. It has no controllers and no kubelet.
type apiServer struct {
	url, token, dir string
	client          *http.Client
}

func startAPIServer(t *testing.T) *apiServer {
	t.Helper()
	port := strconv.Itoa(pgtest.FreePort(t))
	k := &apiServer{url: "https://127.0.0.1:" + port, token: rand.Text(), dir: t.TempDir()}
	files := pgtest.NewAuthority(t).Issue("api", "127.0.0.1")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(mustRead(t, files.CA))
	k.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	r := &rig{T: t}
	r.write(filepath.Join(k.dir, "tokens"), k.token+",admin,1,system:masters\n")
	r.write(filepath.Join(k.dir, "kubeconfig"), fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}], users: [{name: test, user: {token: %q}}],
  contexts: [{name: test, context: {cluster: test, user: test}}]}`, k.url, files.CA, k.token))

	etcd, peer := fmt.Sprint("http://127.0.0.1:", pgtest.FreePort(t)), fmt.Sprint("http://127.0.0.1:", pgtest.FreePort(t))
	startDaemon(t, "etcd", "--data-dir", filepath.Join(k.dir, "etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	startDaemon(t, "kube-apiserver", "--etcd-servers", etcd, "--bind-address", "127.0.0.1", "--secure-port", port,
		"--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.96.0.0/24",
		"--tls-cert-file", files.Cert, "--tls-private-key-file", files.Key, "--token-auth-file", filepath.Join(k.dir, "tokens"),
		"--service-account-issuer", k.url, "--service-account-key-file", files.Cert, "--service-account-signing-key-file", files.Key,
		"--authorization-mode", "RBAC", "--disable-admission-plugins", "ServiceAccount")
	k.await(t, "/readyz")
	return k
}

func startDaemon(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd, log := exec.Command(name, args...), &logTail{}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if text := log.String(); t.Failed() {
			t.Logf("the end of the log of %s:\n%s", name, text[max(0, len(text)-1000):])
		}
	})
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func (k *apiServer) request(method, path, body string) ([]byte, error) {
	r, err := http.NewRequest(method, k.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{"Authorization": {"Bearer " + k.token}, "Content-Type": {"application/yaml"}}
	response, err := k.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s", method, path, answer)
	}
	return answer, err
}

func (k *apiServer) await(t *testing.T, path string) {
	t.Helper()
	pgtest.Await(t, time.Minute, path, func() bool {
		_, err := k.request("GET", path, "")
		return err == nil
	})
}

// create stores an object, which must have no unknown fields.
func (k *apiServer) create(t *testing.T, path, object string) {
	t.Helper()
	if _, err := k.request("POST", path+"?fieldValidation=Strict", object); err != nil {
		t.Fatal(err)
	}
}

// get decodes an object into v. Fields match by their names in lower case, or by yaml tags.
func (k *apiServer) get(t *testing.T, path string, v any) {
	t.Helper()
	data, err := k.request("GET", path, "")
	if err == nil {
		err = yaml.Unmarshal(data, v)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// helm runs Helm without the user's environment, which may name another cluster.
func (k *apiServer) helm(args ...string) (string, error) {
	cmd := exec.Command("helm", args...)
	cmd.Env = []string{"HOME=" + k.dir, "KUBECONFIG=" + filepath.Join(k.dir, "kubeconfig")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (k *apiServer) mustHelm(t *testing.T, args ...string) {
	t.Helper()
	if out, err := k.helm(args...); err != nil {
		t.Fatalf("helm %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
