package main

import (
	"io"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/cmd/internal/demo"
)

func TestParseDemo(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"--detach --stop": "cannot be used together",
		"--nodes 0":       "--nodes 0 is not between",
		"--nodes 11":      "--nodes 11 is not between",
		"--port 65536":    "--port 65536 is not between",
		"--dir=":          "--dir is empty",
	} {
		if _, err := parseDemo(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parseDemo(%s) = %v, want %q", args, err, want)
		}
	}
	f, err := parseDemo([]string{"--stop", "--dir", "d"})
	if err != nil || f.Action != demo.Stop || f.Given["port"] || !f.Given["dir"] {
		t.Errorf("parseDemo(--stop --dir d) = %+v, %v", f, err)
	}
}

func TestReceivewalFlags(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{}, {"--dir", "d", "--slot", "No"}, {"--dir", "d", "--endpos", "7"}} {
		if err := receivewalCommand(t.Context(), args, io.Discard); err == nil || !strings.Contains(err.Error(), "--") {
			t.Errorf("%q: %v", args, err)
		}
	}
}
