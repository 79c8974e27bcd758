package pgtest

import (
	"os"
	"os/exec"
	"testing"
)

// A test belongs to the quick group, which make test runs, unless it calls one of the functions in this file.
// The call must be in the body of the top-level test function, because scripts/test.sh finds it in the source.

// Long declares that only make test-full runs the test. Use it for a test that takes long, and whose feature a
// quick test covers too.
func Long(t *testing.T) {
	t.Helper()
	if testing.Short() || os.Getenv("PGHERD_TEST_QUICK") != "" {
		t.Skip("make test-full runs this test")
	}
}

// Race declares that the test has concurrency worth checking. CI repeats a quick test under the race detector,
// and make test-full runs a Long test only there. CI does the same for all tests that need no server,
// if their package starts goroutines.
func Race(*testing.T) {}

// Timed declares that the test needs an idle host, because it calls Measured or counts the process's allocations.
// make timing runs it alone and enforces the limits. That is the only run of a Long test.
func Timed(*testing.T) {}

// Unavailable ends a test that the host cannot run. It skips the test on a developer's host, and fails it if
// the environment variable CI is set, because CI must not pass without the test.
func Unavailable(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI must run this test, but "+format, args...)
	}
	t.Skipf("skipped because "+format, args...) // scripts/skipped.sh looks for these words.
}

// Program returns the path of a program that scripts/setup.sh installs if it may, or calls Unavailable.
func Program(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range []string{name, "/usr/sbin/" + name} { // Debian's PATH for ordinary users lacks that directory.
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	Unavailable(t, "%s is not installed", name)
	return ""
}

// Python returns the system's interpreter if it has the modules, or calls Unavailable.
func Python(t testing.TB, modules ...string) string {
	t.Helper()
	const python = "/usr/bin/python3"
	for _, module := range modules {
		if exec.Command(python, "-c", "import "+module).Run() != nil {
			Unavailable(t, "Python's module %s is not installed", module)
		}
	}
	return python
}
