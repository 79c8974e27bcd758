package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/internal/config"
)

// TestLogRotate checks that RotateLog continues in a new file after the old one was moved, fails if the
// directory is gone, and does nothing when pgherd logs to stderr.
func TestLogRotate(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pgherd.log")
	logs, err := logging.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	a := &App{components: &components{log: logging.New(config.Log{Level: config.LogInfo}, logs)}, logs: logs}
	a.log.Info("first")
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	a.log.Info("second")
	if file, err := a.RotateLog(); file != path || err != nil {
		t.Errorf("RotateLog: %q, %v", file, err)
	}
	a.log.Info("third")
	logs.Close()
	for file, want := range map[string]string{path + ".1": "first second", path: "reopened third"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range strings.Fields(want) {
			if n := strings.Count(string(text), word); n != 1 {
				t.Errorf("%q occurs %d times in %s:\n%s", word, n, file, text)
			}
		}
	}
	if err := os.RemoveAll(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}
	if _, err := a.RotateLog(); err == nil || !strings.Contains(err.Error(), "log.file") {
		t.Errorf("without its directory: %v", err)
	}
	if file, err := (&App{}).RotateLog(); file != "" || err != nil {
		t.Errorf("stderr: %q, %v", file, err)
	}
}

// TestFailedReloadReopensLog checks that a reload reopens the log file even if the configuration is
// invalid, because logrotate then compresses and removes the old file.
func TestFailedReloadReopensLog(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pgherd.log")
	logs, err := logging.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	a := &App{components: &components{log: logging.New(config.Log{Level: config.LogInfo}, logs)}, logs: logs}
	a.reloads = newReloadState(&config.Config{})
	a.file = path + ".yaml" // This file does not exist.
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	if _, err := a.reload(); err == nil {
		t.Error("reloaded without a configuration")
	}
	logs.Close()
	if text, err := os.ReadFile(path); err != nil || !strings.Contains(string(text), "could not reload the configuration") {
		t.Errorf("the new log has %q, %v", text, err)
	}
}
