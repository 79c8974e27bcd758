package server

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/server/notify"
)

// TestLimitsInManual checks that the manual states the limits that the code enforces.
func TestLimitsInManual(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../docs/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	for what, limit := range map[string]string{
		"channels of a session":                              fmt.Sprint(maxSessionChannels),
		"channels of all sessions of one user in a database": fmt.Sprint(notify.MaxChannels),
		"notifications that a client has not read":           fmt.Sprint(notify.MaxBacklog>>20, " MB"),
	} {
		_, row, _ := strings.Cut(string(text), "| "+what+" | ")
		if cells := strings.Split(row, " | "); len(cells) < 2 || cells[1] != limit {
			t.Errorf("%s: the manual has %.60q, the limit is %s", what, row, limit)
		}
	}
}
