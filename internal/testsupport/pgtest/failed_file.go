package pgtest

import (
	"os"
	"testing"
)

// FailReads replaces a file with one that gives every reader an I/O error, as a disk that has failed does. It needs no
// root: the beginning of a process's memory cannot be read.
func FailReads(t testing.TB, path string) {
	t.Helper()
	err := os.Symlink("/proc/self/mem", path+".failed")
	if err == nil {
		err = os.Rename(path+".failed", path)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(path) }) // The test may have removed it.
}
