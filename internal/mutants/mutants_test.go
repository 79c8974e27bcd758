package mutants

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../.."

// mutant is a patch from testdata.
type mutant struct {
	pkg, test string
	file      string // file is relative to root.
	old, new  string
}

func parse(patch string) (m mutant, err error) {
	var removed, added []string
	for line := range strings.SplitSeq(patch, "\n") {
		switch {
		case m.file == "" && strings.HasPrefix(line, "test "):
			m.pkg, m.test, _ = strings.Cut(line[len("test "):], " ")
		case m.file == "" && strings.HasPrefix(line, "--- "):
			m.file = line[len("--- "):]
		case m.file != "" && strings.HasPrefix(line, "-"):
			removed = append(removed, line[1:])
		case m.file != "" && strings.HasPrefix(line, "+"):
			added = append(added, line[1:])
		}
	}
	m.old, m.new = strings.Join(removed, "\n"), strings.Join(added, "\n")
	if m.test == "" || m.old == "" {
		return m, errors.New("the patch must name a test, a file and the text to replace; see doc.go")
	}
	return m, nil
}

// apply returns the file's text with the fault.
func (m mutant) apply() (string, error) {
	source, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(source), m.old); n != 1 {
		return "", fmt.Errorf("the patch no longer applies, because %s contains this text %d times instead of once:\n%s", m.file, n, m.old)
	}
	return strings.Replace(string(source), m.old, m.new, 1), nil
}

// forEach runs a subtest for each patch that applies, and fails for the others.
func forEach(t *testing.T, test func(t *testing.T, m mutant, source string)) {
	paths, _ := filepath.Glob("testdata/*.patch")
	if len(paths) == 0 {
		t.Fatal("there are no patches")
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".patch"), func(t *testing.T) {
			must := func(err error) {
				if err != nil {
					t.Fatalf("internal/mutants/%s: %v", path, err)
				}
			}
			patch, err := os.ReadFile(path)
			must(err)
			m, err := parse(string(patch))
			must(err)
			source, err := m.apply()
			must(err)
			test(t, m, source)
		})
	}
}

func TestPatchesApply(t *testing.T) {
	forEach(t, func(t *testing.T, m mutant, _ string) {
		if !hasTest(m.pkg, m.test) {
			t.Errorf("%s has no test %s", m.pkg, m.test)
		}
	})
}

func hasTest(pkg, test string) bool {
	files, _ := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && strings.Contains(string(text), "func "+test+"(") {
			return true
		}
	}
	return false
}

func TestFaultsAreCaught(t *testing.T) {
	if os.Getenv("PGHERD_MUTANTS") == "" {
		t.Skip("make mutants runs this test")
	}
	passes := map[[2]string]bool{} // passes holds the tests that are known to pass without a fault.
	forEach(t, func(t *testing.T, m mutant, source string) {
		if name := [2]string{m.pkg, m.test}; !passes[name] {
			if out := m.runTest(); !strings.Contains(out, "\n--- PASS: "+m.test+" ") {
				t.Fatalf("%s in %s does not pass without the fault:\n%s", m.test, m.pkg, out)
			}
			passes[name] = true
		}
		switch out := m.runTest("-overlay=" + writeOverlay(t, m.file, source)); {
		case strings.Contains(out, "[build failed]"):
			t.Fatalf("%s does not compile with the fault, so the patch must be rewritten:\n%s", m.file, out)
		case !strings.Contains(out, "\n--- FAIL: "+m.test+" "):
			t.Fatalf("%s in %s has not caught the fault:\n%s", m.test, m.pkg, out)
		}
		t.Logf("caught by %s in %s", m.test, m.pkg)
	})
}

// runTest runs the mutant's test with further flags of go test, and returns the output. The flags also apply
// if the test builds pgherd.
func (m mutant) runTest(flags ...string) string {
	cmd := exec.Command("go", "test", "-v", "-count=1", "-vet=off", "-failfast", "-run", "^"+m.test+"$", m.pkg)
	usual, _ := exec.Command("go", "env", "GOFLAGS").Output() // If go is broken, the test says so.
	cmd.Env = append(os.Environ(), "GOFLAGS="+strings.Join(append(strings.Fields(string(usual)), flags...), " "))
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	return fmt.Sprintf("%s\ngo test returned %v", out, err)
}

// writeOverlay returns the file with which go test -overlay replaces the text of one source file.
func writeOverlay(t *testing.T, file, source string) string {
	file, err := filepath.Abs(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	replacement, overlay := filepath.Join(dir, "mutant.go"), filepath.Join(dir, "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": map[string]string{file: replacement}}) // Strings cannot fail.
	for path, data := range map[string][]byte{replacement: []byte(source), overlay: text} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return overlay
}

// TestManualNamesRealTests checks the tables of the page of promises. Each row's test must exist in its package, and
// each of its faults must be a patch for that test.
func TestManualNamesRealTests(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/promises.md"))
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `(Test\\w+)` in `([\\w/]+)` \\|(.*)$").FindAllStringSubmatch(string(page), -1)
	if want := strings.Count(string(page), "\n| `Test"); len(rows) != want || want == 0 {
		t.Fatalf("%d of %d rows name a test and its package", len(rows), want)
	}
	fault := regexp.MustCompile("\\(`([a-z-]+)`\\)")
	for _, row := range rows {
		test, pkg := row[1], "./"+row[2]
		if !hasTest(pkg, test) {
			t.Errorf("%s has no test %s", pkg, test)
		}
		for _, name := range fault.FindAllStringSubmatch(row[3], -1) {
			patch, err := os.ReadFile("testdata/" + name[1] + ".patch")
			if err != nil {
				t.Error(err)
			} else if m, _ := parse(string(patch)); m.pkg != pkg || m.test != test {
				t.Errorf("the patch %s is for %s in %s, not for %s in %s", name[1], m.test, m.pkg, test, pkg)
			}
		}
	}
}
