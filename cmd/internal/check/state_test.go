package check

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
)

// TestStateDir checks that a configuration is valid exactly if the files in state_dir permit a start.
func TestStateDir(t *testing.T) {
	for _, c := range []struct {
		file, text string
		valid      bool
	}{
		{"pgherd.rules", "", true},
		{"pgherd.rules", "{", false},
		{"clusters/other/pgherd.rules", "{", false},
		{"pgherd.state", "", false},
		{"pgherd.events", "{", true},
	} {
		cfg := &config.Config{StateDir: t.TempDir(), Clusters: map[string]config.Cluster{"other": {}}}
		path := filepath.Join(cfg.StateDir, c.file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkStateDir(cfg, io.Discard); (err == nil) != c.valid {
			t.Errorf("%s with %q: %v", c.file, c.text, err)
		}
	}
}
