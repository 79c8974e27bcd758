package succession

import (
	"os"
	"strings"

	"github.com/pgherd/pgherd/internal/report"
)

// OverdueRestart returns advice if this process should have been replaced: it has refused a takeover, or its
// program file has been updated.
func (s *Successors) OverdueRestart() []report.Finding {
	problem := "the old version " + s.self.Version + " runs until pgherd is restarted"
	program, _ := os.Readlink("/proc/self/exe") // Without /proc, only a refusal shows.
	switch refusal := s.lastRefusal.Load(); {
	case refusal != nil:
		problem = "a restart was refused (" + *refusal + "), so " + problem
	case strings.HasSuffix(program, " (deleted)"):
		problem = "the program file has been replaced, but " + problem
	default:
		return nil
	}
	return []report.Finding{{Problem: problem, Minor: true,
		Hint: "run systemctl restart pgherd when no recovery or job is running; if that fails, see systemctl status pgherd"}}
}

// HasPredecessor reports whether a running pgherd uses the state directory dir.
func HasPredecessor(dir string) bool {
	link, _ := dialPredecessor(dir) // FindPredecessor reports an error.
	if link != nil {
		_ = link.Close()
	}
	return link != nil
}
