package main

import (
	"os"
	"testing"

	"github.com/pgherd/pgherd/internal/pgtest"
)

// asProgram is set in the environment of a test binary that is to be pgherd.
const asProgram = "PGHERD_TEST_AS_PROGRAM"

// TestMain lets the test binary be pgherd for the tests that start it as its users do:
// nothing need be built, and the race detector watches that process as well.
func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	if err := os.Setenv(asProgram, "1"); err != nil {
		panic(err)
	}
	os.Exit(pgtest.Run(m))
}

// program is the path of pgherd, for processes that the test starts.
func program(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}
