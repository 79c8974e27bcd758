package layers

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/pgherd/pgherd/"

// leaves are small packages that import no others of this module, and that any package may import.
const leaves = "internal/(lex|pgversion|sleep|sqlstate)"

// rules lists the forbidden imports. A package that matches from must not import one that matches to.
// Go itself rejects cycles, and imports of another tree's internal packages. Tests are not restricted.
//
// A package that needs something that it may not import declares a small interface, which
// cmd/internal/app implements.
var rules = []struct{ from, to, reason string }{
	{"internal", "server|admin|routing|failover|recovery", "internal holds only foundations"},
	{"server|routing", "admin|failover|recovery$|recovery/wal(store|sender)", "sessions learn about the nodes only from the cluster snapshot"},
	{"admin", "server|routing|failover|recovery", "the console sees only the plain values of internal/report"},
	{"failover|recovery", "server|admin|routing|internal/pool", "the nodes are managed without knowledge of sessions"},
	{"failover", "recovery", "a failover never waits for a recovery"},
	{"recovery$", "failover", "a recovery asks for changes to the cluster through its own interface"},
	{"routing", "server|internal/(pool|reactor)", "a route is a pure function of facts"},
	{"sql|sqlparse|internal/cluster$|" + leaves, ".+", "nearly every package builds on these"},
	{".+", "internal/testsupport", "test support must not end up in the program"},
}

// goPackage is the output of go list for one package.
type goPackage struct {
	ImportPath string
	Imports    []string
	Dir        string
	GoFiles    []string
}

// inTree reports whether a package of this module, or a directory above it, matches the pattern.
func inTree(pattern, name string) bool {
	return regexp.MustCompile("^(" + pattern + ")($|/)").MatchString(name)
}

// forbidden returns the reason why one package must not import another, or "".
func forbidden(from, to string) string {
	for _, rule := range rules {
		if inTree(rule.from, from) && inTree(rule.to, to) && !inTree(leaves, to) {
			return rule.reason
		}
	}
	return ""
}

func TestForbiddenImports(t *testing.T) {
	packages := listPackages(t)
	if len(packages) < 20 {
		t.Fatalf("go list found only %d packages", len(packages))
	}
	for _, p := range packages {
		from := strings.TrimPrefix(p.ImportPath, module)
		for _, path := range p.Imports {
			if to, ours := strings.CutPrefix(path, module); ours && forbidden(from, to) != "" {
				t.Errorf("%s must not import %s, because %s", from, to, forbidden(from, to))
			}
		}
	}
}

func TestRulesMatchTrees(t *testing.T) {
	for _, c := range []struct {
		from, to  string
		forbidden bool
	}{
		{"internal/pool", "routing", true},
		{"internal/pool", "sqlparse", false},
		{"server/cache/changes", "recovery/walreceiver", false},
		{"server/catalog", "recovery", true},
		{"recovery", "failover/decide", true},
		{"recovery/walstore", "failover", false},
		{"sqlparse", "internal/wire", true},
		{"cmd/internal/demo", "internal/testsupport/pgtest", true},
		{"cmd/internal/app", "server", false},
	} {
		if got := forbidden(c.from, c.to) != ""; got != c.forbidden {
			t.Errorf("%s imports %s: forbidden is %v", c.from, c.to, got)
		}
	}
}

// listPackages returns all packages of this module.
func listPackages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Imports,Dir,GoFiles", module+"...")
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

// TestOldDecodersAreGuarded checks what SECURITY.md says about pgproto3/v2: a file that decodes messages
// with that library does so through wire.RecoverDecode.
func TestOldDecodersAreGuarded(t *testing.T) {
	decodes := regexp.MustCompile(`pgproto3\.New(Front|Back)end\(|\.Decode\(`)
	guarded := 0
	for _, p := range listPackages(t) {
		for _, name := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Contains(text, []byte(`"github.com/jackc/pgproto3/v2"`)) {
				continue
			}
			guards := bytes.Count(text, []byte("wire.RecoverDecode("))
			if len(decodes.FindAll(text, -1)) > guards {
				t.Errorf("%s/%s decodes with pgproto3/v2 without wire.RecoverDecode", p.ImportPath, name)
			}
			guarded += guards
		}
	}
	if guarded == 0 {
		t.Error("no file decodes with pgproto3/v2; update SECURITY.md and scripts/vulncheck.sh")
	}
}
