package pgtest

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"testing"
)

// A test belongs to the quick group, which make test runs, unless it calls one of the functions in this file.
// The call must be in the body of the top-level test function, because scripts/test.sh finds it in the source.

// Long declares that the test runs only if go test -run selects it, as in make test-full. Use it for a test that
// takes long, and whose feature a quick test covers too. PGHERD_TEST_QUICK leaves it out even then.
func Long(t *testing.T) {
	t.Helper()
	if isQuickRun() {
		t.Skip("this test is long; select it with -run, or use make test-full")
	}
}

// Variant declares that the test is costly, and repeats the feature of a quick test under rarer conditions. Name that
// test in a comment. A variant runs if go test -run selects it or PGHERD_TEST_VARIANTS is set. CI sets that for every
// change, which distinguishes a variant from a Long test.
func Variant(t *testing.T) {
	t.Helper()
	if !isSelected() && os.Getenv("PGHERD_TEST_VARIANTS") == "" {
		t.Skip("this test is a variant of another; select it with -run, or set PGHERD_TEST_VARIANTS=1")
	}
}

// Rounds returns how much work a test does: full where a Long test would run, and otherwise quick.
func Rounds[T any](quick, full T) T {
	if isQuickRun() {
		return quick
	}
	return full
}

func isQuickRun() bool {
	return !isSelected() || testing.Short() || os.Getenv("PGHERD_TEST_QUICK") != ""
}

func isSelected() bool { return flag.Lookup("test.run").Value.String() != "" }

// Race declares that the test has concurrency worth checking. CI repeats a quick test under the race detector,
// and make test-full runs a Long test only there. CI does the same for all tests that need no server,
// if their package starts goroutines.
func Race(*testing.T) {}

// Timed declares that the test needs an idle host, for example because it calls Measured or counts allocations.
// make timing runs it alone and enforces the limits. That is the only run of a Long test.
func Timed(*testing.T) {}

// Unavailable ends a test that the host cannot run. It skips the test on a developer's host, and fails it if
// the environment variable CI is set, because CI must not pass without the test.
func Unavailable(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI must run this test, but "+format, args...)
	}
	t.Skipf("skipped because "+format, args...) // The command summary looks for these words.
}

// debianPackages has the package of each program whose name differs from it.
var debianPackages = map[string]string{
	"ssh": "openssh-client", "sshd": "openssh-server", "slapadd": "slapd", "pcp_node_info": "pgpool2", "ip": "iproute2",
	"mkfs.ext4": "e2fsprogs", "mkfs.xfs": "xfsprogs",
}

// Program returns the path of a program that scripts/setup.sh installs if it may, or calls Unavailable.
func Program(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range []string{name, "/usr/sbin/" + name} { // Debian's PATH for ordinary users lacks that directory.
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	Unavailable(t, "%s is missing; install the package %s", name, cmp.Or(debianPackages[name], name))
	return ""
}

// Python returns the system's interpreter if it has the modules, or calls Unavailable.
func Python(t testing.TB, modules ...string) string {
	t.Helper()
	const python = "/usr/bin/python3"
	for _, module := range modules {
		if exec.Command(python, "-c", "import "+module).Run() != nil {
			Unavailable(t, "Python's module %s is missing; install the package python3-%[1]s", module)
		}
	}
	return python
}
