package report

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
)

// DescribeLoss says what a change of primary is known to have lost.
func DescribeLoss(w cluster.Switch) string {
	const layout = "2006-01-02 15:04:05 MST"
	l := w.Lost
	if l.Bytes == 0 { // An older release has recorded it.
		return fmt.Sprintf("the WAL after LSN %s", w.LSN)
	}
	text := fmt.Sprintf("at least %s of WAL after LSN %s", FormatSize(int64(l.Bytes)), l.After)
	switch {
	case l.Commits == 1:
		text += " with 1 commit"
	case l.Commits > 1:
		text += fmt.Sprintf(" with %d commits", l.Commits)
	}
	if l.Since.IsZero() {
		text += ", written before " + l.Until.UTC().Format(layout)
	} else {
		text += ", written between " + l.Since.UTC().Format(layout) + " and " + l.Until.UTC().Format(layout)
	}
	if l.Copy != "" {
		text += fmt.Sprintf("; a copy was kept in %s on %s", l.Copy, w.Cause.From.Label())
	}
	return text
}
