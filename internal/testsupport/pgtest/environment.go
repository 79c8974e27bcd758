package pgtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// SkipIfShort skips a test that starts servers when go test runs with -short. Cluster and SSHD call it
// themselves.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short: this test starts servers")
	}
}

// Major returns the major version of the PostgreSQL that the tests use.
func Major(t testing.TB) int {
	t.Helper()
	SkipIfShort(t)
	return installed(t).major
}

// Requires skips the test if PostgreSQL is older than the major version that introduced feature.
func Requires(t testing.TB, major int, feature string) {
	t.Helper()
	if have := Major(t); have < major {
		t.Skipf("PostgreSQL %d does not have %s", have, feature)
	}
}

// HasNonstandardStrings reports whether standard_conforming_strings can be off. PostgreSQL 19 refuses that value.
func HasNonstandardStrings(t testing.TB) bool {
	t.Helper()
	return Major(t) < 19
}

// Measured logs how long something took. The limit applies only in "make timing", which runs one test at a
// time on an idle host. In any other run, the duration depends on the load and cannot fail the test.
func Measured(t testing.TB, what string, took, limit time.Duration) {
	t.Helper()
	t.Logf("%s: %v (limit %v)", what, took.Round(time.Millisecond), limit)
	if took > limit && os.Getenv("PGHERD_TIMING") != "" {
		t.Errorf("%s took longer than %v", what, limit)
	}
}

// Seed returns the seed for a test's random choices. It is the same in every run, unless PGHERD_SEED is
// set to a number or to "random". The seed is printed immediately, because a test that hangs or crashes
// prints no log. A seed reproduces the requests, but not the timing of clients and servers, so the
// outcome can still vary. All tests of a process share the seed, which also selects the shapes of their
// clusters.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := parseSeed(os.Getenv("PGHERD_SEED"))
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(os.Stderr, "%s: PGHERD_SEED=%d\n", t.Name(), seed)
	return seed
}

// randomSeed is chosen once per process, so that one number reproduces the whole run.
var randomSeed = sync.OnceValue(rand.Uint64)

func parseSeed(text string) (uint64, error) {
	switch text {
	case "":
		return 1, nil
	case "random":
		return randomSeed(), nil
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("PGHERD_SEED is %q: want a 64-bit number or random", text)
	}
	return seed, nil
}

// minFreeSpace is the number of bytes that parallel tests may need.
const minFreeSpace = 4 << 30

// scratchDir returns the directory in which clusters are created. It prefers /dev/shm if that has
// enough space and TMPDIR is not set, because tests otherwise spend much of their time on disk I/O.
func scratchDir() string {
	const memory = "/dev/shm"
	var fs unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Statfs(memory, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < minFreeSpace ||
		fs.Flags&unix.ST_NOEXEC != 0 { // Some tests run scripts from a data directory.
		return os.TempDir()
	}
	return memory
}

// FreePort reserves a TCP port on 127.0.0.1 until the test ends, so that the kernel does not hand it
// out as an ephemeral port. A server that binds the port explicitly with SO_REUSEADDR can listen on it,
// as PostgreSQL, sshd and Go's net.Listen do. Until then, connections to the port are refused.
func FreePort(t testing.TB) int {
	t.Helper()
	port, err := reservePort(t, 0)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// FreePortPair is like FreePort, and also reserves the port after the one that it returns.
func FreePortPair(t testing.TB) int {
	t.Helper()
	for range 100 {
		port := FreePort(t)
		if _, err := reservePort(t, port+1); err == nil {
			return port
		}
	}
	t.Fatal("could not find two consecutive free ports")
	return 0
}

// reservePort binds a socket to the wanted port, or to any free one for 0. The socket never listens, so another
// socket can listen on that port; see socket(7).
func reservePort(t testing.TB, wanted int) (port int, err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	t.Cleanup(func() { _ = unix.Close(fd) }) // The socket was never connected.
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: wanted}); err != nil {
		return 0, err
	}
	// With this option, the bind would have succeeded on a port that another test has reserved.
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return 0, err
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		return 0, err
	}
	return name.(*unix.SockaddrInet4).Port, nil
}
