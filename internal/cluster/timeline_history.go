package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Ancestor is a timeline from which another timeline descends, with the LSN at which its successor
// branched off.
type Ancestor struct {
	Timeline Timeline `json:"Timeline"`
	Switch   LSN      `json:"Switch"`
	// Overruled is set if the history file gives a later LSN than Switch, which a later line overrules.
	// PostgreSQL's WAL senders and pg_rewind believe that LSN.
	Overruled bool `json:"-"`
}

// ErrBadHistory means that a timeline history file is not valid.
var ErrBadHistory = errors.New("invalid timeline history")

// ParseHistory parses a timeline history file (PostgreSQL documentation, "Timelines") and returns the
// ancestors, oldest first. Comments begin with #.
//
// The LSNs in the file may descend. A recovery that stops before it has reached its target timeline names that
// timeline as its parent all the same. PostgreSQL reads the file from its end, so the later line holds. The
// result has only the timelines whose WAL is part of the history, and its LSNs never descend.
func ParseHistory(content string) ([]Ancestor, error) {
	var all []Ancestor
	var last Timeline
	for line := range strings.Lines(content) {
		line, _, _ = strings.Cut(strings.TrimSuffix(line, "\n"), "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		a, err := parseAncestor(fields)
		if err != nil {
			return nil, fmt.Errorf("%w: line %q: %w", ErrBadHistory, line, err)
		}
		if a.Timeline <= last {
			return nil, fmt.Errorf("%w: line %q is out of order", ErrBadHistory, line)
		}
		last = a.Timeline
		for n := len(all); n > 0 && a.Switch < all[n-1].Switch; n-- {
			a.Timeline, a.Overruled, all = all[n-1].Timeline, true, all[:n-1]
		}
		all = append(all, a)
	}
	return all, nil
}

func parseAncestor(fields []string) (a Ancestor, err error) {
	if len(fields) < 2 {
		return a, fmt.Errorf("expected a timeline ID and an LSN")
	}
	if a.Timeline, err = ParseTimeline(fields[0]); err != nil {
		return a, err
	}
	a.Switch, err = ParseLSN(fields[1])
	return a, err
}

// ParseTimeline parses a decimal timeline ID, which must not be 0.
func ParseTimeline(text string) (Timeline, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%q is not a valid timeline ID", text)
	}
	return Timeline(n), nil
}
