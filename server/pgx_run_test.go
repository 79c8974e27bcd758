package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// pgxPackages maps the pgx packages whose tests need a server to their test binaries.
var pgxPackages = map[string]string{
	".": "pgx.test", "pgconn": "pgconn.test", "pgxpool": "pgxpool.test",
	"pgtype": "pgtype.test", "pgtype/zeronull": "zeronull.test", "stdlib": "stdlib.test",
}

// pgxSuite is a copy of pgx's source and tests.
type pgxSuite struct {
	dir     string
	compile *exec.Cmd
	output  *bytes.Buffer
}

// startPgxSuite starts compiling the suite. It works on a copy, because the module cache is read-only
// and pgx is not the main module.
func startPgxSuite(t *testing.T) pgxSuite {
	out, err := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", "github.com/jackc/pgx/v5").Output()
	var module struct{ Dir string }
	if err == nil {
		err = json.Unmarshal(out, &module)
	}
	s := pgxSuite{dir: filepath.Join(t.TempDir(), "pgx"), output: &bytes.Buffer{}}
	if err == nil {
		err = os.CopyFS(s.dir, os.DirFS(module.Dir))
	}
	if err == nil {
		err = replaceInFile(filepath.Join(s.dir, "conn_test.go"), "range 100_000 {", "range 5_000 {")
	}
	args := []string{"test", "-c", "-trimpath", "-ldflags=-s -w", "-vet=off", "-o", s.dir + "/"}
	for p := range pgxPackages {
		args = append(args, "./"+p)
	}
	s.compile = exec.CommandContext(t.Context(), "go", args...)
	s.compile.Dir, s.compile.Stdout, s.compile.Stderr = s.dir, s.output, s.output
	if err == nil {
		err = s.compile.Start()
	}
	if err != nil {
		t.Fatalf("pgx's source: %v", err)
	}
	return s
}

// replaceInFile replaces the only occurrence of from in a file. It shortens
// TestListenNotifyWhileBusyIsSafe, whose 100,000 notifications would take most of the suite's time, and
// over a minute on a slow host.
func replaceInFile(file, from, to string) error {
	text, err := os.ReadFile(file)
	if err == nil && bytes.Count(text, []byte(from)) != 1 {
		err = fmt.Errorf("%s no longer has one %q", file, from)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(file, bytes.Replace(text, []byte(from), []byte(to), 1), 0o644)
}

func (s pgxSuite) awaitCompiled(t *testing.T) {
	if err := s.compile.Wait(); err != nil {
		t.Fatalf("compile the tests of pgx: %v\n%s", err, s.output)
	}
}

// suiteResults holds test results, keyed by "package.Test".
type suiteResults struct {
	passed map[string]bool
	output map[string]string // output has the output of the failed tests.
}

// run runs all tests except those that hang. The packages run in parallel, as with go test.
func (s pgxSuite) run(dsn string, hang []string) suiteResults {
	o := suiteResults{map[string]bool{}, map[string]string{}}
	var mu sync.Mutex // guards o
	var wg sync.WaitGroup
	for p := range pgxPackages {
		wg.Go(func() {
			out := s.test(p, dsn, "-test.timeout", "200s", "-test.skip", testPattern(p, hang))
			mu.Lock()
			defer mu.Unlock()
			o.read(p, out)
		})
	}
	wg.Wait()
	return o
}

// tests returns the names of all tests.
func (s pgxSuite) tests(t *testing.T) (names []string) {
	for p := range pgxPackages {
		out, err := exec.CommandContext(t.Context(), filepath.Join(s.dir, pgxPackages[p]), "-test.list", "^Test").Output()
		if err != nil {
			t.Fatal(err)
		}
		for name := range strings.FieldsSeq(string(out)) {
			names = append(names, p+"."+name)
		}
	}
	slices.Sort(names)
	return names
}

// passing runs the named tests and returns those that pass.
func (s pgxSuite) passing(names []string, dsn string) []string {
	o := suiteResults{map[string]bool{}, map[string]string{}}
	s.runSerially(o, names, dsn)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !o.passed[name] })
}

// runSerially runs the named tests one after the other.
func (s pgxSuite) runSerially(o suiteResults, names []string, dsn string) {
	for p := range pgxPackages {
		if only := testPattern(p, names); only != testPattern(p, nil) {
			o.read(p, s.test(p, dsn, "-test.timeout", "60s", "-test.parallel", "1", "-test.run", only))
		}
	}
}

// test runs a test binary and returns its output. It ignores the exit status, because some tests may
// fail.
func (s pgxSuite) test(pkg, dsn string, args ...string) []byte {
	cmd := exec.Command(filepath.Join(s.dir, pgxPackages[pkg]), append([]string{"-test.v"}, args...)...)
	cmd.Dir = filepath.Join(s.dir, pkg)
	cmd.Env = append(os.Environ(), "PGX_TEST_DATABASE="+dsn, "PGX_TEST_TCP_CONN_STRING="+dsn)
	out, err := cmd.CombinedOutput()
	if err != nil && len(out) == 0 {
		return []byte("panic: " + err.Error())
	}
	return out
}

// testPattern returns a regular expression for the names that belong to pkg. Names have the form
// "package.Test", and the package may be ".".
func testPattern(pkg string, names []string) string {
	tests := []string{"NoSuchTest"}
	for _, name := range names {
		if dot := strings.LastIndexByte(name, '.'); name[:dot] == pkg {
			tests = append(tests, name[dot+1:])
		}
	}
	return "^(" + strings.Join(tests, "|") + ")$"
}

var (
	switchLine  = regexp.MustCompile(`^=== (?:RUN|CONT|NAME|PAUSE)\s+([^/\s]+)`)
	verdictLine = regexp.MustCompile(`^--- (PASS|FAIL|SKIP): (\S+)`)
)

// read parses the output of a test binary. The output of parallel tests is interleaved, and may
// continue after a verdict. A panic ends all tests and is recorded as the package's output.
func (o suiteResults) read(pkg string, out []byte) {
	text, panicked, _ := strings.Cut("\n"+string(out), "\npanic:")
	o.output[pkg] = firstLines(panicked, 12) // The goroutine stacks that follow are dropped.
	outputs := map[string]string{}
	current := ""
	for line := range strings.Lines(text) {
		if m := switchLine.FindStringSubmatch(line); m != nil {
			current = m[1]
		} else if m := verdictLine.FindStringSubmatch(line); m != nil {
			current = m[2]
			if m[1] == "PASS" {
				o.passed[pkg+"."+current] = true
			}
		} else {
			outputs[current] += line
		}
	}
	for test, text := range outputs {
		o.output[pkg+"."+test] = firstLines(text, 60)
	}
}

func firstLines(text string, lines int) string {
	all := strings.SplitAfterN(text, "\n", lines+1)
	return strings.Join(all[:min(len(all), lines)], "")
}

// cause matches the text after "Error:" in testify's output.
var cause = regexp.MustCompile(`(?s)Error:\s+(.+?)\s*(?:Test:|Messages:|$)`)

// summary returns the output of a failed test as one short line.
func (o suiteResults) summary(name string) string {
	text := o.output[name]
	if m := cause.FindStringSubmatch(text); m != nil {
		text = m[1]
	}
	if dot := strings.LastIndexByte(name, '.'); strings.TrimSpace(text) == "" {
		text = "no verdict. " + o.output[name[:dot]]
	}
	text = strings.Join(strings.Fields(text), " ")
	return text[:min(len(text), 300)]
}

// TestPgxOutcome checks that the output of parallel tests is attributed correctly, and that a panic is
// reported for tests without a verdict.
func TestPgxOutcome(t *testing.T) {
	t.Parallel()
	o := suiteResults{map[string]bool{}, map[string]string{}}
	o.read("pgconn", []byte(`=== RUN   TestA
=== PAUSE TestA
=== RUN   TestB/sub
    b_test.go:1: words of B
=== NAME  TestA
    a_test.go:7:
        	Error Trace:	a_test.go:7
        	Error:      	Received unexpected error:
        	            	timeout
        	Test:       	TestA
--- FAIL: TestA (1.00s)
=== NAME  TestB
    b_test.go:2: `+strings.Repeat("x", 1<<20)+`
--- PASS: TestB (1.00s)
=== RUN   TestC
panic: test timed out after 3m20s
	running tests:
		TestC (1m0s)
`))
	if o.passed["pgconn.TestA"] || !o.passed["pgconn.TestB"] || o.passed["pgconn.TestC"] {
		t.Errorf("passed: %v", o.passed)
	}
	for name, want := range map[string]string{
		"pgconn.TestA": "Received unexpected error: timeout",
		"pgconn.TestC": "no verdict. test timed out after 3m20s running tests: TestC (1m0s)",
	} {
		if got := o.summary(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
