package pgtest

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

// Run runs a package's tests for TestMain and returns the exit code. It fails if goroutines that the
// tests started are still running several seconds after the last test.
func Run(m interface{ Run() int }) int {
	spares.enabled = true
	panicked := watchPanics()
	code := run(m, 5*time.Second)
	if panicked.Load() {
		code = 1
	}
	if err := spares.removeAll(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

func run(m interface{ Run() int }, grace time.Duration) int {
	before := goroutines()
	if code := m.Run(); code != 0 {
		return code // A failed test may not have cleaned up.
	}
	var leaked map[string]string
	if eventually(grace, func() bool { leaked = newSince(before); return len(leaked) == 0 }) {
		return 0
	}
	for _, stack := range leaked {
		fmt.Fprintf(os.Stderr, "leaked goroutine:\n%s\n", stack)
	}
	return 1
}

func newSince(before map[string]string) map[string]string {
	now := goroutines()
	for id := range before {
		delete(now, id)
	}
	for id, stack := range now {
		if strings.Contains(stack, "pgtest.goroutines(") || strings.Contains(stack, "os/signal.loop") {
			delete(now, id) // Ignore the current goroutine and the signal loop, which never ends.
		}
	}
	return now
}

// goroutines maps "goroutine 12" to its stack.
func goroutines() map[string]string {
	buf := make([]byte, 1<<20)
	for {
		n := runtime.Stack(buf, true)
		if n < len(buf) {
			buf = buf[:n]
			break
		}
		buf = make([]byte, 2*len(buf))
	}
	stacks := map[string]string{}
	for _, stack := range strings.Split(string(buf), "\n\n") {
		id, _, _ := strings.Cut(stack, " [")
		stacks[id] = stack
	}
	return stacks
}
