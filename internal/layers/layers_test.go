package layers

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const (
	module             = "github.com/pgherd/pgherd/"
	clusterPackage     = "internal/cluster"
	testSupportPackage = "internal/testsupport/pgtest"
)

// levels returns the level of every package. The packages below level 0 hold shared types and basic
// utilities.
func levels() map[string]int {
	byLevel := map[int][]string{
		-2: {clusterPackage, "internal/text", "internal/histogram", "internal/pool/concurrency", "internal/listener", "internal/host/durable", "internal/password", "internal/abortive", "sql"},
		-1: {"internal/auth/certs"},
		0: {"internal/wire", "internal/reactor", "internal/config", "internal/auth/hba", "internal/host", "internal/fleet/lease",
			"internal/livesql", "internal/report", "internal/cluster/statedir", "internal/node/rights/privilege", "internal/node/identify",
			"internal/node/slots", "internal/walrecord", "internal/app/takeover", "internal/app/systemd", "internal/testsupport/corpus", "internal/testsupport/history", "sqlparse"},
		1: {"routing", "failover/decide", "recovery/walreceiver", "internal/fleet", "internal/node/rights", "internal/auth/ldap", "internal/ports/health",
			"internal/ports/metrics", "internal/importer/migration", "internal/app/logging", "internal/app/nodehost", "internal/discovery", "internal/cache/waldecode", testSupportPackage},
		2: {"failover", "recovery", "internal/pool", "internal/auth/users", "internal/peers", "internal/cache/changes"},
		3: {"internal/auth", "internal/cache/depends"},

		4: {"server/loops", "server/lifetime", "server/pgerr", "server/socket", "server/catalog", "server/explain", "server/message", "server/charset"},
		5: {"server/stream", "server/admit", "server/stats", "server/relay", "server/local", "server/startup", "server/guard", "internal/cache"},
		6: {"server/notify", "server/state"},
		7: {"server/pipeline", "server/handover"},
		8: {"server", "admin", "recovery/walsender", "internal/ports/page", "internal/ports/pcp"},
		9: {"recovery/walstore"},

		10: {"internal/app/wiring"},
		11: {"internal/app/authfiles", "internal/app/rules"},
		12: {"internal/app/member", "internal/check", "internal/ports"},
		13: {"internal/app/succession", "internal/importer"},
		14: {"internal/app"},
		15: {"internal/demo"},
		16: {"cmd/pgherd", "internal/layers"},
	}
	levelOf := map[string]int{}
	for level, names := range byLevel {
		for _, name := range names {
			levelOf[name] = level
		}
	}
	return levelOf
}

// mayImportCluster reports whether a package may import internal/cluster. Up to level 0, only certs,
// host, report, statedir, identify, slots and walrecord may.
func mayImportCluster(name string, level int) bool {
	return level > 0 || slices.Contains([]string{"internal/auth/certs", "internal/host", "internal/report", "internal/cluster/statedir", "internal/node/identify", "internal/node/slots", "internal/walrecord"}, name)
}

// goPackage is the output of go list for one package.
type goPackage struct {
	ImportPath                         string
	Imports, TestImports, XTestImports []string
}

func (p goPackage) name() string { return strings.TrimPrefix(p.ImportPath, module) }

func TestImportsGoToLowerLevels(t *testing.T) {
	level := levels()
	packages := listPackages(t)
	for _, p := range packages {
		if _, known := level[p.name()]; !known {
			t.Errorf("%s has no level: add it to levels", p.name())
			continue
		}
		for _, violation := range forbidden(p, level) {
			t.Error(violation)
		}
	}
	if len(packages) < len(level) {
		t.Errorf("go list found %d packages, %d have a level: %v", len(packages), len(level), packages)
	}
}

// forbidden describes the imports of p that break the layering.
func forbidden(p goPackage, level map[string]int) []string {
	var wrong []string
	for _, path := range p.Imports {
		if to, ours := strings.CutPrefix(path, module); ours && !allowed(p.name(), to, level) {
			wrong = append(wrong, p.name()+" imports "+to)
		}
	}
	for _, path := range append(p.TestImports, p.XTestImports...) {
		if to, ours := strings.CutPrefix(path, module); ours && !allowedInTest(p.name(), to, level) {
			wrong = append(wrong, "the tests of "+p.name()+" import "+to)
		}
	}
	return wrong
}

func allowed(from, to string, level map[string]int) bool {
	if to == clusterPackage {
		return mayImportCluster(from, level[from])
	}
	return to != testSupportPackage && level[to] < level[from]
}

func allowedInTest(from, to string, level map[string]int) bool {
	if from == "recovery" && strings.HasPrefix(to, "failover") { // The model test of failover/decide imports recovery.
		return false
	}
	if from == "failover/decide" && to == "recovery" {
		return true
	}
	return to == testSupportPackage || level[to] <= max(level[from], 0)
}

// listPackages returns all packages of this module.
func listPackages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Imports,TestImports,XTestImports", module+"...")
	out, err := cmd.Output()
	if err != nil {
		exit := new(exec.ExitError)
		errors.As(err, &exit)
		t.Fatalf("go list: %v\n%s", err, exit.Stderr)
	}
	var found []goPackage
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		err := d.Decode(&p)
		if errors.Is(err, io.EOF) {
			return found
		}
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(p.ImportPath, module) {
			found = append(found, p)
		}
	}
}

// TestForbiddenImportsAreDetected checks that the layering check itself detects violations.
func TestForbiddenImportsAreDetected(t *testing.T) {
	for _, c := range []struct {
		from, to      string
		code, inTests bool
	}{
		{"routing", "server", false, false},
		{"failover", "recovery", false, true},
		{"recovery", "failover", false, false},
		{"server", "admin", false, true},
		{"server/state", "server", false, false},
		{"server/state", "server/pipeline", false, false},
		{"failover/decide", "failover", false, false},
		{"server", "routing", true, true},
		{"server", "internal/testsupport/pgtest", false, true},
		{"internal/host", "internal/cluster", true, true},
		{"internal/wire", "internal/cluster", false, true},
		{"internal/config", "internal/host", false, true},
		{"cmd/pgherd", "failover", true, true},
		{"admin", "cmd/pgherd", false, false},
	} {
		level := levels()
		if got := len(forbidden(goPackage{ImportPath: module + c.from, Imports: []string{module + c.to}}, level)) == 0; got != c.code {
			t.Errorf("%s imports %s: allowed is %v", c.from, c.to, got)
		}
		if got := len(forbidden(goPackage{ImportPath: module + c.from, XTestImports: []string{module + c.to}}, level)) == 0; got != c.inTests {
			t.Errorf("the tests of %s import %s: allowed is %v", c.from, c.to, got)
		}
	}
}

// TestDecisionCoreImportsNoIO checks that failover/decide, and the project's packages below it, import
// neither os, net nor a third-party module. Package cluster imports syscall for its error numbers.
func TestDecisionCoreImportsNoIO(t *testing.T) {
	imports := map[string][]string{}
	for _, p := range listPackages(t) {
		imports[p.ImportPath] = p.Imports
	}
	pending := []string{module + "failover/decide"}
	for i := 0; i < len(pending); i++ {
		if len(imports[pending[i]]) == 0 {
			t.Fatalf("go list found no imports of %s", pending[i])
		}
		for _, path := range imports[pending[i]] {
			first, _, _ := strings.Cut(path, "/")
			switch {
			case strings.HasPrefix(path, module):
				if !slices.Contains(pending, path) {
					pending = append(pending, path)
				}
			case strings.Contains(first, "."), first == "os", path == "net", path == "net/http":
				t.Errorf("%s imports %s", pending[i], path)
			}
		}
	}
}
