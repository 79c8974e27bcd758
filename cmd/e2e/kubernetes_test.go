package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestHelmOnKubernetes follows docs/kubernetes.md with the real image. If the cluster has CloudNativePG, it also has that
// operator change the primary under load.
func TestHelmOnKubernetes(t *testing.T) {
	k := newKubeRig(t)
	hasOperator := k.sh("kubectl get crd clusters.postgresql.cnpg.io --ignore-not-found") != ""
	if hasOperator {
		k.apply("cluster.yaml")
		k.awaitHealthyCluster()
	} else {
		k.startPlainDatabase()
	}
	k.apply("client.yaml")
	k.step("the manual's steps", (*kubeRig).followManual)
	k.step("bug report", func(k *kubeRig) {
		k.sh("{ " + manualCommands(k.T, "### Bug reports") + "} <<<secret; tar -xzOf *.tar.gz | grep -ac '^goroutine '")
	})
	k.step("same password", func(k *kubeRig) {
		s := k.connectInPod()
		k.sh(`kubectl exec client -- sh -c 'psql -c "ALTER ROLE app PASSWORD \$\$$PGPASSWORD\$\$"'`)
		k.onPrimary("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'app'")
		s.mustRun(k, "CREATE TABLE t (n int PRIMARY KEY)")
	})
	k.step("operator", func(k *kubeRig) {
		if !hasOperator {
			k.Skip("the cluster lacks CloudNativePG")
		}
		k.changePrimaries()
	})
	k.step("rollout", (*kubeRig).rollOutWithClient)
	k.step("wrong value", func(k *kubeRig) {
		k.sh("helm upgrade pgherd packaging/helm --reuse-values --set monitor.user=nobody")
		k.await("kubectl get event --field-selector reason=Unhealthy,involvedObject.name=$(" + newestPod + ") | grep 'Startup.*503'")
		if got := k.sh("kubectl get pod $(" + newestPod + ") -o jsonpath='{.status.containerStatuses[0].ready}'"); got != "false" {
			k.Errorf("a Pod that cannot log in is ready: %s", got)
		}
		k.connectInPod()
	})
	k.step("StatefulSet", func(k *kubeRig) {
		k.sh("helm uninstall pgherd; kubectl create --dry-run=server --warnings-as-errors -f packaging/kubernetes.yaml")
	})
}

const (
	pgherdPods = "kubectl get pod -l app.kubernetes.io/name=pgherd"
	newestPod  = pgherdPods + " --sort-by metadata.creationTimestamp -o jsonpath='{.items[-1].metadata.name}'"
	primaryPod = "$(kubectl get pod -l cnpg.io/instanceRole=primary -o name)"
)

func (k *kubeRig) onPrimary(sql string) {
	k.sh(fmt.Sprintf("kubectl exec %s -- psql -c %q", primaryPod, sql))
}

// manualCommands returns the shell commands under a heading of the manual.
func manualCommands(t *testing.T, heading string) (script string) {
	_, section, _ := strings.Cut(string(mustRead(t, "../../docs/kubernetes.md")), heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	if script == "" {
		t.Fatalf("the manual has no commands under %q", heading)
	}
	return script
}

func (k *kubeRig) followManual() {
	image := os.Getenv("PGHERD_IMAGE")
	colon := max(0, strings.LastIndex(image, ":"))
	script := strings.NewReplacer("password=...", "password=secret", "registry.example.com/pgherd",
		image[:colon]+",image.tag="+image[colon+1:]+",waitForClientsSeconds=3600").Replace(manualCommands(k.T, "## The Helm chart"))
	k.Log(k.sh("cp packaging/helm/examples/cloudnative-pg.yaml .; {\n" + script + "} <<<$'secret\\nsecret'"))
	k.await("kubectl exec client -- psql -c SELECT")
}

// rollOutWithClient replaces the Pods by ones that have a user ID without a name, as OpenShift assigns them.
func (k *kubeRig) rollOutWithClient() {
	s := k.connectInPod()
	k.sh("helm upgrade pgherd packaging/helm --reuse-values --set podSecurityContext.runAsUser=1000660000; kubectl rollout status deploy/pgherd")
	k.await("[ $(" + pgherdPods + " -o name | wc -l) = 3 ]") // The old Pod without a client has gone.
	k.await("kubectl logs -l app.kubernetes.io/name=pgherd | grep 'waiting for the clients'")
	s.mustRun(k, "INSERT INTO t VALUES (-1)")
	k.connectInPod().mustRun(k, "INSERT INTO t VALUES (-2)")
	s.in.Close()
	k.await("[ $(" + pgherdPods + " -o name | wc -l) = 2 ]")
}

func (k *kubeRig) awaitHealthyCluster() {
	k.await(`kubectl get cluster db -o jsonpath='{.status.readyInstances} {.status.currentPrimary}={.status.targetPrimary} {.status.phase}' |
		grep -E '^3 (.*)=\1 .* healthy'`)
}

func (k *kubeRig) changePrimaries() {
	// This is what kubectl cnpg promote does.
	const switchover = `to=$(kubectl get pod -l cnpg.io/instanceRole=replica -o jsonpath='{.items[0].metadata.name}')
		kubectl patch cluster db --subresource status --type merge \
			-p "status: {targetPrimary: $to, targetPrimaryTimestamp: '$(date -u +%FT%T.%6NZ)', phase: Switchover in progress}"`
	changes := [][2]string{{"switchover", switchover}, {"switchover", switchover}, {"switchover", switchover},
		{"deleted primary", "kubectl delete " + primaryPod}}
	if next := os.Getenv("PGHERD_NEXT_POSTGRES_IMAGE"); next != "" {
		changes = append(changes, [2]string{"image update", fmt.Sprintf(`kubectl patch cluster db --type merge -p 'spec: {imageName: %[1]q}'
			until [ $(kubectl get pod -o custom-columns=:spec.containers[0].image | grep -cxF %[1]q) = 3 ]; do sleep 2; done`, next)})
	}
	var load kubeLoad
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(k.Context())
	defer clients.Wait()
	defer stop()
	for range 5 {
		s := k.connectInPod()
		clients.Go(func() { load.run(ctx, k, s) })
	}
	for _, change := range changes {
		k.sh(change[1])
		k.awaitHealthyCluster()
		reads := load.reads.Load()
		pgtest.Await(k, kubeTimeout, "the clients to go on", func() bool { return load.reads.Load() > reads+100 || k.Failed() })
		k.Logf("%s: %d reads so far", change[0], load.reads.Load())
	}
}

// kubeLoad is what clients share that write a row, and read it back together with the latest row of any client.
type kubeLoad struct{ next, latest, reads atomic.Int64 }

func (l *kubeLoad) run(ctx context.Context, k *kubeRig, s *kubeSession) {
	for sleep.For(ctx, 100*time.Millisecond) {
		own := l.next.Add(1)
		output, code := s.run(fmt.Sprintf("INSERT INTO t VALUES (%d)", own))
		if code == noError {
			output, code = s.run(fmt.Sprintf("SELECT %d IN (TABLE t) AND %d IN (TABLE t UNION ALL SELECT 0)", own, l.latest.Swap(own)))
		}
		switch {
		case code == "40001", code == "08007", code == "57P01": // The manual tells applications to expect these.
			k.Logf("%s: %s", code, output)
		case code != noError || output != "t":
			k.Errorf("row %d: %s: %s", own, code, output)
			return
		default:
			l.reads.Add(1)
		}
	}
}
