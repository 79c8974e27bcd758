package e2e

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const kubeTimeout = 10 * time.Minute

// kubeRig is a namespace of its own in a cluster that the caller has named. It enforces restricted Pod Security.
type kubeRig struct {
	*rig
	dir string
	env []string // env has no other cluster than that.
}

func newKubeRig(t *testing.T) *kubeRig {
	if os.Getenv("PGHERD_KUBECONFIG") == "" {
		t.Skip("make helm runs this test if PGHERD_KUBECONFIG names a cluster; see CONTRIBUTING.md")
	}
	k := &kubeRig{rig: &rig{T: t}, dir: t.TempDir()}
	k.env = []string{"HOME=" + k.dir, "KUBECONFIG=" + k.dir + "/kubeconfig", "PATH=" + filepath.Dir(program(t)) + ":" + os.Getenv("PATH"),
		"NAMESPACE=pgherd-test-" + strings.ToLower(rand.Text()[:8])}
	for _, name := range []string{"PGHERD_KUBECONFIG", "PGHERD_KUBE_CONTEXT", "PGHERD_IMAGE", "PGHERD_POSTGRES_IMAGE"} {
		if os.Getenv(name) == "" {
			t.Fatalf("set %s; see CONTRIBUTING.md", name)
		}
		k.env = append(k.env, name+"="+os.Getenv(name))
	}
	k.must(os.CopyFS(k.dir+"/packaging", os.DirFS(packagingDir)))
	k.sh(`umask 077
		kubectl --kubeconfig "$PGHERD_KUBECONFIG" --context "$PGHERD_KUBE_CONTEXT" config view --minify --flatten >kubeconfig
		kubectl config set-context --current --namespace $NAMESPACE; kubectl create namespace $NAMESPACE`)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(k.try("kubectl get pod -o wide; kubectl logs -l app.kubernetes.io/name=pgherd --tail 100"))
		}
		k.sh("kubectl delete namespace $NAMESPACE --wait=false")
	})
	k.sh("kubectl label namespace $NAMESPACE pod-security.kubernetes.io/enforce=restricted")
	k.await("kubectl get serviceaccount default")
	return k
}

func (k *kubeRig) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = k.dir, k.env, time.Second
	return cmd
}

func (k *kubeRig) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), kubeTimeout)
	defer cancel()
	out, err := k.command(ctx, script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (k *kubeRig) sh(script string) string {
	k.Helper()
	out, err := k.try(script)
	if err != nil {
		k.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// await repeats a script until it succeeds.
func (k *kubeRig) await(script string) {
	k.Helper()
	k.sh("until " + script + "; do sleep 2; done")
}

// apply creates the objects in a file of testdata/kubernetes.
func (k *kubeRig) apply(name string) {
	k.Helper()
	k.write(k.dir+"/"+name, os.ExpandEnv(string(mustRead(k.T, "testdata/kubernetes/"+name))))
	k.sh("kubectl apply -f " + name)
}

// step runs a subtest, and ends the test if that fails.
func (k *kubeRig) step(name string, f func(*kubeRig)) {
	pgtest.Step(k.T, name, func(t *testing.T) { f(&kubeRig{&rig{T: t}, k.dir, k.env}) })
}

// startPlainDatabase stands in for CloudNativePG with one Pod, which has the same labels and Secrets.
func (k *kubeRig) startPlainDatabase() {
	files := pgtest.NewAuthority(k.T).Issue("db", "db-rw")
	k.sh(fmt.Sprintf(`kubectl create secret generic db-ca --from-file ca.crt=%q
		kubectl create secret tls db-server --cert %q --key %q
		kubectl create secret generic db-app --from-literal username=app --from-literal password=secret`, files.CA, files.Cert, files.Key))
	k.apply("database.yaml")
	k.await(`kubectl exec db-1 -- psql -c "CREATE USER app PASSWORD 'secret'" -c "CREATE DATABASE app OWNER app"`)
}

// kubeSession is a psql in the Pod named client, which exits if it loses its connection to the Service.
type kubeSession struct {
	in  io.WriteCloser
	out *bufio.Scanner
}

func (k *kubeRig) connectInPod() *kubeSession {
	ctx, cancel := context.WithCancel(context.Background())
	cmd := k.command(ctx, "exec kubectl exec -i client -- sh -c 'psql -XAtq 2>&1'")
	in, err := cmd.StdinPipe()
	k.must(err)
	out, err := cmd.StdoutPipe()
	k.must(err)
	k.must(cmd.Start())
	k.Cleanup(func() {
		in.Close()
		defer time.AfterFunc(10*time.Second, cancel).Stop()
		_ = cmd.Wait()
		cancel()
	})
	s := &kubeSession{in, bufio.NewScanner(out)}
	s.mustRun(k, "SELECT")
	return s
}

const noError, sessionEnded = "00000", "the session has ended"

// run returns the output of a statement, and its SQLSTATE or sessionEnded.
func (s *kubeSession) run(sql string) (output, code string) {
	fmt.Fprintf(s.in, "%s;\n\\echo state :SQLSTATE\n", sql)
	for s.out.Scan() {
		if code, found := strings.CutPrefix(s.out.Text(), "state "); found {
			return output, code
		}
		if !strings.HasPrefix(s.out.Text(), "NOTICE:") { // pgherd announces long waits.
			output += s.out.Text()
		}
	}
	return output, sessionEnded
}

func (s *kubeSession) mustRun(k *kubeRig, sql string) {
	k.Helper()
	if output, code := s.run(sql); code != noError {
		k.Fatalf("%s: %s: %s", sql, code, output)
	}
}
