package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// tutorialFile returns the here-document that the tutorial writes to a file.
func tutorialFile(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/getting-started.md")
	_, text, _ := strings.Cut(string(page), "/"+name+" <<")
	_, text, _ = strings.Cut(text, "\n")
	text, _, found := strings.Cut(text, "   END\n")
	if !found {
		t.Fatalf("the tutorial does not write %s: %v", name, err)
	}
	return text
}

// tutorialCluster starts three nodes with the tutorial's parameters and its monitor role.
func tutorialCluster(t *testing.T, extra ...pgtest.Option) *pgtest.TestCluster {
	options := []pgtest.Option{pgtest.WithShape(pgtest.DefaultTimers())}
	for line := range strings.Lines(tutorialFile(t, "postgresql.conf")) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " = "); name != "listen_addresses" {
			options = append(options, pgtest.WithSetting(name, strings.Trim(value, "'")))
		}
	}
	c := pgtest.Cluster(t, 2, append(options, extra...)...)
	primary := c.Node(0).Conninfo(c.Credentials()).With("dbname", "postgres").String()
	if out, err := exec.Command("sh", "-c", `"$0" role | psql -X -v passwords=on "$1"`, program(t), primary).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.Exec(0, "ALTER ROLE pgherd PASSWORD 'PASSWORD'")
	return c
}

// startTutorialFleet starts three members with the tutorial's configuration file. Only the addresses, the paths, the
// access to the hosts and the administrator's name differ. The members reach node 2 through the link.
func startTutorialFleet(t *testing.T, extra ...pgtest.Option) (*fleetRig, *pgtest.Link) {
	f := &fleetRig{T: t, cluster: tutorialCluster(t, extra...), names: []string{"a", "b", "c"}, members: map[string]*processRig{}, all: map[string]*processRig{}}
	type section = map[string]any
	var file section
	if err := yaml.Unmarshal([]byte(tutorialFile(t, "pgherd.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	link := f.cluster.Link(2)
	fleet := file["fleet"].(section)
	for i, n := range append(f.cluster.Nodes()[:2], link.Node) {
		node := file["nodes"].([]any)[i].(section)
		node["host"], node["port"], node["data_directory"], node["access"] = n.Host, n.Port, n.DataDirectory, "local"
		fleet["members"].(section)[f.names[i]] = fmt.Sprint("127.0.0.1:", pgtest.FreePort(t))
	}
	file["console"].(section)["admin_users"] = []string{"bench"}
	for _, name := range f.names {
		dir := t.TempDir()
		p := &processRig{rig: &rig{T: t, cluster: f.cluster, state: filepath.Join(dir, "state")}, program: program(t), config: filepath.Join(dir, "pgherd.yaml")}
		fleet["name"], file["state_dir"], file["listen"] = name, p.state, []string{fmt.Sprint("127.0.0.1:", pgtest.FreePort(t))}
		text, err := yaml.Marshal(file)
		p.must(err)
		p.write(p.config, string(text))
		p.write(filepath.Join(dir, "hba.conf"), "host all,replication all all scram-sha-256\n")
		p.write(filepath.Join(dir, "fleet.key"), "what these three share\n")
		f.all[name] = p
		f.launch(name)
	}
	f.awaitWriting()
	return f, link
}
