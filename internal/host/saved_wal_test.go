package host

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"
)

// hostWithHome runs commands with another home directory, and panics at anything else.
type hostWithHome struct {
	Host
	home string
}

func (h hostWithHome) Run(ctx context.Context, c Command) ([]byte, error) {
	cmd := exec.CommandContext(ctx, c.Path, c.Args...)
	cmd.Env = []string{"HOME=" + h.home}
	return cmd.Output()
}

// TestSavedWALPrefix uses a missing directory as one that not even root can write to.
func TestSavedWALPrefix(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ home, data, want string }{
		{dir, dir + "/main", dir + "/main"},
		{dir, "/missing/main", dir + "/pgherd-missing-main"},
		{"/missing", "/missing/main", "/missing/main"},
	} {
		if got := SavedWALPrefix(t.Context(), hostWithHome{home: c.home}, c.data); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
