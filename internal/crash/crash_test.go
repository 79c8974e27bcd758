package crash

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

//go:noinline
func failWith(key [2]byte, message string) { panic(message + string(key[:])) }

func wantScrubbed(t *testing.T, trace string) {
	t.Helper()
	if !strings.Contains(trace, "crash.failWith(...)\n") || !strings.Contains(trace, "crash_test.go:") || !strings.Contains(trace, "panic: ") {
		t.Errorf("the trace lacks the place of the panic:\n%s", trace)
	}
	if strings.Contains(trace, "hunter2") || strings.Contains(trace, "0x7a, 0x7b") {
		t.Errorf("the trace has the message or the arguments:\n%s", trace)
	}
}

func TestCatch(t *testing.T) {
	if err := Catch(hclog.NewNullLogger(), func() {}); err != nil {
		t.Error(err)
	}
	if err := Catch(hclog.NewNullLogger(), func() { failWith([2]byte{0x7a, 0x7b}, "a\nhunter2\nf('hunter2')") }); !errors.Is(err, ErrPanic) {
		t.Errorf("got %v", err)
	}
	wantScrubbed(t, Survived())
}

// TestCrashLeavesTrace runs itself in a child process, which crashes.
func TestCrashLeavesTrace(t *testing.T) {
	const variable = "PGHERD_TEST_CRASH_DIR"
	if dir := os.Getenv(variable); dir != "" {
		Record(dir, hclog.NewNullLogger())
		go failWith([2]byte{0x7a, 0x7b}, "hunter2")
		select {}
	}
	dir := t.TempDir()
	for range 2 {
		child := exec.Command(os.Args[0], "-test.run=^TestCrashLeavesTrace$")
		child.Env = append(os.Environ(), variable+"="+dir)
		if err := child.Run(); err == nil {
			t.Fatal("the child has not crashed")
		}
	}
	trace, err := Crashes(dir)
	if wantScrubbed(t, trace); err != nil || strings.Count(trace, "panic: ") != 2 {
		t.Errorf("want two crashes, got %v:\n%s", err, trace)
	}
}

func TestRequestStacks(t *testing.T) {
	dir := t.TempDir()
	stop := Record(dir, hclog.NewNullLogger())
	stacks, err := RequestStacks(t.Context(), dir, os.Getpid())
	if stop(); err != nil || !strings.Contains(stacks, "crash.TestRequestStacks(...)") || !strings.Contains(stacks, "goroutine 1 [") {
		t.Errorf("got %v:\n%s", err, stacks)
	}
	if trace, err := Crashes(dir); trace != "" || err != nil {
		t.Errorf("without a crash, got %q, %v", trace, err)
	}
}

func FuzzScrub(f *testing.F) {
	f.Add("panic: x\n\ngoroutine 1 [running]:\nmain.(*T).f({0x1, 0x2}, ...)\n\t/a/b.go:1 +0x1\nrax 0x1\n")
	f.Fuzz(func(t *testing.T, trace string) {
		if once := Scrub(trace); Scrub(once) != once {
			t.Errorf("%q became %q, and then %q", trace, once, Scrub(once))
		}
	})
}
