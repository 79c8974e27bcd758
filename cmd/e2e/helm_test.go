package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const (
	packagingDir = "../../packaging/"
	chartDir     = packagingDir + "helm"
)

// podMonitorStandIn lets the API server store a PodMonitor. It does not validate the fields.
const podMonitorStandIn = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: podmonitors.monitoring.coreos.com},
  spec: {group: monitoring.coreos.com, scope: Namespaced, names: {kind: PodMonitor, plural: podmonitors}, versions: [
    {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`

// TestHelmChart installs and upgrades the chart with several sets of values. make helm runs it.
func TestHelmChart(t *testing.T) {
	if os.Getenv("PGHERD_HELM") == "" {
		t.Skip("make helm runs this test")
	}
	k := startAPIServer(t)
	k.create(t, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", podMonitorStandIn)
	k.await(t, "/apis/monitoring.coreos.com/v1/podmonitors")
	for name, values := range map[string]string{"cloudnative-pg": chartDir + "/examples/cloudnative-pg.yaml",
		"zalando": chartDir + "/examples/zalando.yaml", "all": "testdata/helm_values.yaml"} {
		t.Run(name, func(t *testing.T) { testRelease(t, k, name, values) })
	}
	t.Run("authentication", func(t *testing.T) {
		for set, want := range map[string]bool{"replicas=2": true, "users.existingSecret=u": true, "users.existingSecret=u,users.lookup=false": false,
			"config.auth.type=passthrough,tls.client.existingSecret=t": false} {
			out, err := k.helm("template", chartDir, "--set", "nodes.dns=db,monitor.existingSecret=s,"+set)
			if err != nil || strings.Contains(out, "type: md5") != want {
				t.Errorf("%s: %v\n%s", set, err, out)
			}
		}
	})
	t.Run("numbers and nulls", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "values.yaml")
		for values, want := range map[string]string{
			"replicas: null":                           "spec:\n  minReadySeconds",
			"replicas: 0":                              "replicas: 0\n",
			"image: {tag: 20261231}":                   `"pgherd:20261231"`,
			"image: {tag: 0}":                          `"pgherd:0"`,
			"nodes: {selector: {day: 20261231}}":       `"day": "20261231"`,
			"podDisruptionBudget: {maxUnavailable: 0}": "maxUnavailable: 0\n",
			"waitForClientsSeconds: 2000000":           "--wait-for-clients=2000000s",
			"stopDelaySeconds: 0":                      "terminationGracePeriodSeconds: 40\n",
			"image: {tag: 1.10}":                       "schema",
			"stopDelaySeconds: null":                   "schema",
			"nodes: {port: null}":                      "schema",
			"users: {lookup: null}":                    "schema",
			"serviceAccount: {automountToken: null}":   "schema",
			"podLabels: {version: 2}":                  "schema",
			"config: {auth: {type: passthrough}}":      "would refuse every client",
			"config: {auth: {type: passthrough, allow_plain_password: true}}": "allow_plain_password: true",
		} {
			(&rig{T: t}).write(file, values)
			if out, _ := k.helm("template", chartDir, "-f", chartDir+"/examples/cloudnative-pg.yaml", "-f", file); !strings.Contains(out, want) {
				t.Errorf("%s: the output lacks %q:\n%s", values, want, out)
			}
		}
	})
	t.Run("invalid values", func(t *testing.T) {
		for set, want := range map[string]string{
			"nodes.dns=db":             "set monitor.existingSecret",
			"monitor.existingSecret=s": "set either nodes.selector",
			"nodes.dns=db,monitor.existingSecret=s,replicaCount=3":             "replicaCount",
			"nodes.dns=db,monitor.existingSecret=s,tls.server.sslMode=require": "sslMode",
			"nodes.dns=db,nodes.selector.app=db":                               "set either nodes.selector",
			"nodes.dns=db,config.failover.by=pgherd":                           "failover.by: others",
			"nodes.dns=db,config.http.listen=127.0.0.1:1":                      "cannot be set",
		} {
			if out, err := k.helm("template", chartDir, "--set", set); err == nil || !strings.Contains(out, want) {
				t.Errorf("%s: %v\n%s", set, err, out)
			}
		}
	})
	t.Run("kubernetes.yaml", func(t *testing.T) {
		set, service, _ := strings.Cut(string(mustRead(t, packagingDir+"kubernetes.yaml")), "\n---\n")
		k.create(t, "/apis/apps/v1/namespaces/default/statefulsets", set)
		k.create(t, "/api/v1/namespaces/default/services", service)
	})
}

// podTemplate has the fields of a Deployment's template that the test looks at.
type podTemplate struct {
	Metadata struct{ Labels, Annotations map[string]string }
	Spec     struct {
		Containers []struct {
			Args   []string
			Mounts []struct {
				Name string
				Path string `yaml:"mountPath"`
			} `yaml:"volumeMounts"`
		}
		Volumes []podVolume
	}
}

type podVolume struct {
	Name      string
	ConfigMap *struct{ Name string } `yaml:"configMap"`
	Secret    *struct{ Items []struct{ Key, Path string } }
}

type deployment[T any] struct {
	Spec struct{ Template T }
}

func testRelease(t *testing.T, k *apiServer, namespace, values string) {
	k.create(t, "/api/v1/namespaces", fmt.Sprintf(
		`{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, namespace))
	k.mustHelm(t, "lint", "--strict", chartDir, "-f", values)
	k.mustHelm(t, "install", "pgherd", chartDir, "-n", namespace, "-f", values)
	core, path := "/api/v1/namespaces/"+namespace, "/apis/apps/v1/namespaces/"+namespace+"/deployments/pgherd"
	k.get(t, "/apis/policy/v1/namespaces/"+namespace+"/poddisruptionbudgets/pgherd", new(any))

	// A Pod from the template must pass the strictest of the Pod Security Standards.
	var whole deployment[struct{ Spec any }]
	k.get(t, path, &whole)
	pod, err := yaml.Marshal(map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]string{"name": "one"}, "spec": whole.Spec.Template.Spec})
	if err != nil {
		t.Fatal(err)
	}
	k.create(t, core+"/pods", string(pod))

	var before, after deployment[podTemplate]
	k.get(t, path, &before)
	cfg := checkPodConfig(t, k, core, before.Spec.Template)
	for _, name := range []string{cfg.Discovery.DNS, strings.TrimSuffix(cfg.Peers[0], ":9999")} {
		var service struct {
			Spec struct {
				ClusterIP string `yaml:"clusterIP"`
				NotReady  bool   `yaml:"publishNotReadyAddresses"`
			}
		}
		k.get(t, core+"/services/"+strings.TrimSuffix(name, "."+namespace+".svc.cluster.local."), &service)
		if service.Spec.ClusterIP != "None" || !service.Spec.NotReady {
			t.Errorf("%s does not list the address of every Pod: %+v", name, service)
		}
	}

	k.mustHelm(t, "upgrade", "pgherd", chartDir, "-n", namespace, "-f", values, "--set", "config.pool.size=7,podMonitor.enabled=true")
	k.get(t, "/apis/monitoring.coreos.com/v1/namespaces/"+namespace+"/podmonitors/pgherd", new(any))
	k.get(t, path, &after)
	if size := checkPodConfig(t, k, core, after.Spec.Template).Pool.Size; size != 7 {
		t.Errorf("pool.size is %d after the upgrade", size)
	}
	if sum := "checksum/config"; before.Spec.Template.Metadata.Annotations[sum] == after.Spec.Template.Metadata.Annotations[sum] {
		t.Error("a changed configuration does not replace the Pods")
	}
	k.mustHelm(t, "uninstall", "pgherd", "-n", namespace)
}

// checkPodConfig lays out a Pod's volumes in a directory, as the kubelet would, and runs pgherd check
// on the file that the container's arguments name.
func checkPodConfig(t *testing.T, k *apiServer, core string, pod podTemplate) *config.Config {
	root, container, r := t.TempDir(), pod.Spec.Containers[0], &rig{T: t}
	files := pgtest.NewAuthority(t).Issue("pgherd", "pgherd")
	secrets := map[string]string{"username": "app", "password": "secret", "users.txt": `"app" "secret"`,
		"ca.crt": string(mustRead(t, files.CA)), "tls.crt": string(mustRead(t, files.Cert)), "tls.key": string(mustRead(t, files.Key))}
	for _, mount := range container.Mounts {
		dir := filepath.Join(root, mount.Path)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		switch v := pod.Spec.Volumes[slices.IndexFunc(pod.Spec.Volumes, func(v podVolume) bool { return v.Name == mount.Name })]; {
		case v.ConfigMap != nil:
			var configMap struct{ Data map[string]string }
			k.get(t, core+"/configmaps/"+v.ConfigMap.Name, &configMap)
			for name, text := range configMap.Data {
				r.write(filepath.Join(dir, name), strings.ReplaceAll(text, "/etc/pgherd/", root+"/etc/pgherd/"))
			}
		case v.Secret != nil:
			for _, item := range v.Secret.Items {
				r.write(filepath.Join(dir, item.Path), secrets[item.Key])
				if err := os.Chmod(filepath.Join(dir, item.Path), 0o440); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	file := filepath.Join(root, container.Args[len(container.Args)-1])
	if out, err := exec.Command(program(t), "check", "--config", file).CombinedOutput(); err != nil || string(out) != file+" is valid\n" {
		t.Fatalf("pgherd check: %v\n%s", err, out)
	}
	cfg, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}
