package walstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pgherd/pgherd/recovery/walreceiver"
)

// TestPromise checks that a saved promise can be loaded and that its file format has not changed.
func TestPromise(t *testing.T) {
	t.Parallel()
	want := promise{Sealed: 7, Epoch: 3}
	if p, err := loadPromise("testdata"); err != nil || !p.equal(want) {
		t.Errorf("promise in testdata: %+v, %v", p, err)
	}
	d, err := walreceiver.OpenDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if p, err := loadPromise(d.Path()); err != nil || !p.equal(promise{}) {
		t.Errorf("promise in a new directory: %+v, %v", p, err)
	}
	if err := want.save(d); err != nil {
		t.Fatal(err)
	}
	old, _ := os.ReadFile(filepath.Join("testdata", promiseFile))
	if data, err := os.ReadFile(filepath.Join(d.Path(), promiseFile)); err != nil || string(data) != string(old) {
		t.Errorf("written: %s, %v; before: %s", data, err, old)
	}
}
