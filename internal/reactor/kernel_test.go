package reactor

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestOtherKernels repeats the loop tests with the io_uring of an older kernel, and in a container
// without io_uring.
func TestOtherKernels(t *testing.T) {
	pgtest.Long(t)
	const tests = "^TestFailingKernel$|^TestSocketEvents$|^TestLoops$/./Idle|Write|Await|Moves|Pause|Full|Detach"
	for kernel, ring := range map[pgtest.Kernel]bool{pgtest.Linux61: true, pgtest.Container: false} {
		out := pgtest.Rerun(t, kernel, tests)
		if strings.Contains(out, "PASS: TestFailingKernel/io_uring") != ring || !strings.Contains(out, "PASS: TestFailingKernel/epoll") {
			t.Errorf("%s: io_uring should be available: %v\n%s", kernel, ring, out)
		}
	}
}
