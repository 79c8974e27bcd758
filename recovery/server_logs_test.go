package recovery

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestServerLogSurvivesRecovery(t *testing.T) {
	t.Parallel()
	for _, procedure := range []Procedure{Rebuild, Rewind}[:pgtest.Rounds(1, 2)] {
		r := newRig(t, func(*Config) {}, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("log_directory", "my logs"))
		r.db.Exec(1, "SELECT pg_promote()")
		r.db.Exec(0, "CREATE TABLE diverged ()")
		r.db.Kill(0)
		r.setPrimary(1)
		h, dir := r.db.Instance(0).Host(), r.db.Node(0).DataDirectory
		err := errors.Join(h.MkdirAll(dir+"/my logs", 0o700), h.WriteFile(dir+"/my logs/last one.csv", []byte("PANIC"), host.ServerFileMode),
			r.engine.RecoverWith(t.Context(), 0, Options{Procedure: procedure, Source: cluster.NoNode}, nil))
		saved, _ := filepath.Glob(dir + ".logs/*/last one.csv")
		if err != nil || len(saved) != 1 {
			t.Fatalf("%s has saved %q: %v", procedure, saved, err)
		}
		if text, err := os.ReadFile(saved[0]); string(text) != "PANIC" {
			t.Errorf("%s has saved the text %q: %v", procedure, text, err)
		}
	}
}

// TestRewindKeepsEarlierLogs checks that the copies of a rebuild leave a mount point, where pg_rewind would remove them.
func TestRewindKeepsEarlierLogs(t *testing.T) {
	dir, saved := t.TempDir(), t.TempDir()
	former := host.SwapPrefix(dir, true) + ".logs"
	save := exec.Command("sh", "-c", serverLogsScript, "pgherd", "log", saved, former)
	save.Dir = dir
	if err := errors.Join(os.MkdirAll(former+"/19700101T000000", 0o700), save.Run()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(saved + "/19700101T000000"); err != nil {
		t.Error(err)
	}
}

// TestSavedLogsAreLimited saves twelve times, each time with one more file.
func TestSavedLogsAreLimited(t *testing.T) {
	dir, saved := t.TempDir(), t.TempDir()
	for i := range 12 {
		file, save := filepath.Join(dir, fmt.Sprint(i, ".log")), exec.Command("sh", "-c", serverLogsScript, "pgherd", "log", saved)
		save.Dir = dir
		if err := errors.Join(os.WriteFile(file, []byte("text"), 0o600), os.Chtimes(file, time.Time{}, time.Unix(int64(i), 0)), save.Run()); err != nil {
			t.Fatal(err)
		}
	}
	for pattern, want := range map[string]int{"*": 3, "*/*": 30, "19700101T000011/11.log": 1, "19700101T000011/1.log": 0} {
		if found, _ := filepath.Glob(filepath.Join(saved, pattern)); len(found) != want {
			t.Errorf("%s matches %q, want %d", pattern, found, want)
		}
	}
}
