package pgtest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"
)

// TestRemoveDifferences checks that nothing of what a test has done to a data directory reaches the next test.
func TestRemoveDifferences(t *testing.T) {
	template, used := filepath.Join(t.TempDir(), "template"), filepath.Join(t.TempDir(), "used")
	files := fstest.MapFS{}
	for _, name := range []string{"base/same", "base/written", "base/closed", "base/linked", "wal/file"} {
		files[name] = &fstest.MapFile{Data: []byte("old")}
	}
	if err := os.CopyFS(template, files); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(filepath.Join(template, "base/written"), time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	const use = `cp -a "$0" "$1" && cd "$1" && printf new >base/written && chmod 0 base/closed && ln base/linked ../link &&
		touch added && mv wal ../wal && ln -s ../wal wal`
	if out, err := exec.Command("sh", "-c", use, template, used).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := removeDifferences(used, template); err != nil {
		t.Fatal(err)
	}
	var left []string
	err := fs.WalkDir(os.DirFS(used), ".", func(path string, _ fs.DirEntry, err error) error {
		left = append(left, path)
		return err
	})
	if want := []string{".", "base", "base/same"}; err != nil || !slices.Equal(left, want) {
		t.Errorf("%q is left, want %q; %v", left, want, err)
	}
}
