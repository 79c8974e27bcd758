package pgtest

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgherd/pgherd/internal/crash"
)

// ExpectedPanic is the value with which a test panics on purpose. Any other panic that pgherd recovers is a failure.
const ExpectedPanic = "oops"

// FailOnPanic fails a test if a log of pgherd shows such a panic.
func FailOnPanic(t testing.TB, log string) {
	for _, entry := range strings.Split(log, crash.LogMessage)[1:] {
		if line, _, _ := strings.Cut(entry, "\n"); !strings.Contains(line, ExpectedPanic) {
			t.Errorf("pgherd has recovered a panic%.4000s", entry)
		}
	}
}

// watchPanics reports those of this process, even if a test discards its log.
func watchPanics() (seen *atomic.Bool) {
	seen = new(atomic.Bool)
	crash.Observer = func(cause any, stack string) {
		if cause != ExpectedPanic {
			seen.Store(true)
			fmt.Fprintf(os.Stderr, "panic: recovered by pgherd: %v\n%s\n", cause, stack)
		}
	}
	return seen
}
