package statedir

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// TestReleasedStateFiles checks that the state files of released versions are read in full: saving what was
// loaded must give the same text. A field that has lost its JSON name makes the two differ.
func TestReleasedStateFiles(t *testing.T) {
	for _, version := range []string{"779cd09", "8393d48", "8393d48-fleet", "upgrading", "with-loss", "with-absence"} {
		t.Run(version, func(t *testing.T) {
			released, copied := t.TempDir(), t.TempDir()
			if err := os.CopyFS(released, os.DirFS(filepath.Join("testdata", version))); err != nil {
				t.Fatal(err)
			}
			if err := reopen(t, copied).Save(reopen(t, released).Load()); err != nil {
				t.Fatal(err)
			}
			read := func(dir string) []byte {
				data, err := os.ReadFile(filepath.Join(dir, "pgherd.state"))
				if err != nil {
					t.Fatal(err)
				}
				return bytes.TrimSpace(data)
			}
			if got, want := read(copied), read(released); !bytes.Equal(got, want) {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}
