package fleet

import (
	"maps"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/report"
)

// Rules are the fleet's rules for statements. Every Raft log entry carries them.
type Rules struct {
	Version   uint64                   `json:"Version"`   // Version counts the changes.
	ByCluster map[string][]report.Rule `json:"ByCluster"` // ByCluster is keyed by the cluster's name.
}

// Rules returns the rules that the fleet has agreed on. ok is false while this member knows only an old part
// of the Raft log, as after a restart.
func (m *Member) Rules() (rules Rules, ok bool) {
	if committed := m.raft().CommitIndex(); committed == 0 || m.raft().AppliedIndex() < committed || !m.records.hasApplied(&m.raft().entries, committed) {
		return Rules{}, false
	}
	_, formed := m.records.load()
	return m.records.loadRules(), formed
}

// hasApplied reports whether all commands of the log up to an index have taken effect. Raft's own applied
// index also counts the entries that it has only queued.
func (r *recordFSM) hasApplied(log raft.LogStore, index uint64) bool {
	for ; index > r.applied.Load(); index-- {
		var l raft.Log
		if log.GetLog(index, &l) != nil {
			break // A snapshot has replaced this entry.
		}
		if l.Type == raft.LogCommand {
			return false
		}
	}
	return true
}

func (r *recordFSM) loadRules() Rules {
	if rules := r.rules.Load(); rules != nil {
		return *rules
	}
	return Rules{}
}

// ChangeRules commits the rules that change makes of a cluster's current ones, and returns the new version.
// It fails unless this member is the leader.
func (m *Member) ChangeRules(cluster string, change func([]report.Rule) ([]report.Rule, error)) (version uint64, err error) {
	r := m.leadership.Load()
	if r == nil {
		return 0, errLeadershipLost
	}
	r.saving.Lock()
	defer r.saving.Unlock()
	current := r.records.loadRules()
	next := Rules{current.Version + 1, map[string][]report.Rule{}}
	maps.Copy(next.ByCluster, current.ByCluster)
	if next.ByCluster[cluster], err = change(current.ByCluster[cluster]); err != nil {
		return 0, err
	}
	return next.Version, r.commit(entry{r.term, r.Load(), r.records.settings.Load(), &next})
}
