package logging

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// TestRepeatFilter checks that a repeated refusal is logged once and then counted, that a flood of
// different refusals is capped, and that lines about nodes are never suppressed.
func TestRepeatFilter(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	r := &repeatFilter{}
	r.log = hclog.New(&hclog.LoggerOptions{Output: &out, Exclude: r.exclude})
	for range 2 { // The second round is a new period.
		out.Reset()
		for i := range 100 {
			client := fmt.Sprint("10.0.0.1:", 1000+i)
			r.log.Warn("client refused", "code", "53300", "user", "ann", "client", client, "session", i)
			r.log.Warn("client refused", "code", "3D000", "user", i, "client", client)
			r.log.Warn("node is down", "node", 1)
		}
		for text, want := range map[string]int{"code=53300": 1, "code=3D000": maxLinesPerKind, "node is down": 100} {
			if n := strings.Count(out.String(), text); n != want {
				t.Errorf("%d lines with %s, want %d", n, text, want)
			}
		}
		out.Reset()
		r.logSummary()
		if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, `lines=99 like="client refused code=53300"`) {
			t.Errorf("unexpected summary:\n%s", got)
		}
	}
}
