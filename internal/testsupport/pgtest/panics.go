package pgtest

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/pgherd/pgherd/internal/crash"
)

// ExpectedPanic is the value with which a test panics on purpose. Any other panic that pgherd recovers is a failure.
const ExpectedPanic = "oops"

var expectedFunctions sync.Map

// ExpectPanicIn is for a test that cannot choose the value of its panic. Until the test ends, panics are accepted whose
// stack has the function. Call it before starting pgherd.
func ExpectPanicIn(t testing.TB, function string) {
	expectedFunctions.Store(t, function)
	t.Cleanup(func() { expectedFunctions.Delete(t) })
}

func isExpectedStack(stack string) bool {
	for _, function := range expectedFunctions.Range {
		if strings.Contains(stack, function.(string)+"(") {
			return true
		}
	}
	return false
}

// FailOnPanic fails a test if a log of pgherd shows a panic that is not expected.
func FailOnPanic(t testing.TB, log string) {
	for _, entry := range strings.Split(log, crash.LogMessage)[1:] {
		if line, _, _ := strings.Cut(entry, "\n"); !strings.Contains(line, ExpectedPanic) && !isExpectedStack(entry) {
			t.Errorf("pgherd has recovered a panic%.4000s", entry)
		}
	}
}

// watchPanics reports those of this process, even if a test discards its log.
func watchPanics() (seen *atomic.Bool) {
	seen = new(atomic.Bool)
	crash.Observer = func(cause any, stack string) {
		if cause != ExpectedPanic && !isExpectedStack(stack) {
			seen.Store(true)
			fmt.Fprintf(os.Stderr, "panic: recovered by pgherd: %v\n%s\n", cause, stack)
		}
	}
	return seen
}
