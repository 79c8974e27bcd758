package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// Ensure that what comes again and again is logged a few times and then counted, each
// kind for itself, and that a new period begins afterwards.
func TestRepeats(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	r := &repeats{}
	r.log = hclog.New(&hclog.LoggerOptions{Output: &out, Exclude: r.exclude})
	flood := func(times int) string {
		out.Reset()
		for range times {
			r.log.Warn("client refused", "code", "53300", "user", "ann")
			r.log.Warn("client refused", "code", "57P05", "user", "bob")
			r.log.Info("node is up")
		}
		return out.String()
	}
	for range 2 {
		got := flood(100)
		for text, want := range map[string]int{"code=53300": repeatsKept, "code=57P05": repeatsKept, "node is up": 100} {
			if n := strings.Count(got, text); n != want {
				t.Errorf("%d lines with %s, want %d", n, text, want)
			}
		}
		out.Reset()
		r.sumUp()
		if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, `lines=90 like="client refused code=53300"`) {
			t.Errorf("summed up as\n%s", got)
		}
	}
	if flood(1); strings.Count(out.String(), "client refused") != 2 {
		t.Errorf("a new period begins with\n%s", out.String())
	}
}
