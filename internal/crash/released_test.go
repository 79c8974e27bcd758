package crash

import (
	"strings"
	"testing"
)

// TestReleasedCrashFile reads the start of a trace that release 0.6.0 has saved.
func TestReleasedCrashFile(t *testing.T) {
	got, err := Crashes("testdata/0.6.0")
	for _, want := range []string{"The last of these crashes was at", "app.(*App).awaitStop(", "cmd/pgherd/main.go:30"} {
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%v: want %q in\n%s", err, want, got)
		}
	}
}
