package fleet

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// Settings are the settings that safety depends on. The fleet keeps them in its record, so they stay the same
// when the leader changes. They change when the files of all members have the same new values.
type Settings struct {
	Lease          time.Duration `json:"Lease"`          // Lease is fleet.lease.
	WALSynchronous bool          `json:"WALSynchronous"` // WALSynchronous is wal.synchronous.
	Synchronous    int           `json:"Synchronous"`    // Synchronous is failover.synchronous.
	MaximumLag     uint64        `json:"MaximumLag"`     // MaximumLag is failover.maximum_lag.

	SyncStrict bool `json:"SyncStrict,omitempty"` // SyncStrict is failover.synchronous_strict.
}

// Differences describes the keys in which a file differs from the fleet's settings.
func (s Settings) Differences(file Settings) (all []string) {
	add := func(key string, fleet, file any) {
		if fleet != file {
			all = append(all, fmt.Sprintf("%s is %v in its file and %v in the fleet", key, file, fleet))
		}
	}
	add("fleet.lease", s.Lease, file.Lease)
	add("wal.synchronous", s.WALSynchronous, file.WALSynchronous)
	add("failover.synchronous", s.Synchronous, file.Synchronous)
	add("failover.synchronous_strict", s.SyncStrict, file.SyncStrict)
	add("failover.maximum_lag", s.MaximumLag, file.MaximumLag)
	return all
}

// agreedSettings is the form in which the fleet's record holds the settings.
type agreedSettings struct {
	Settings
	Longest time.Duration `json:"Longest"` // Longest is the longest lease that a member may still hold.
}

// nextSettings returns the settings that the record should hold. current is nil if the record has no
// settings yet, as in a new fleet or in one that an older version has led. The fleet then takes the
// safest value of each key.
func nextSettings(current *agreedSettings, members []Status) agreedSettings {
	var files []Settings
	complete := true
	for _, s := range members {
		switch {
		case s.Role == "witness":
		case s.Reachable && s.Settings != nil:
			files = append(files, *s.Settings)
		default:
			complete = false
		}
	}
	if current == nil {
		safest := files[0] // The leader is always among the members.
		for _, f := range files {
			safest = Settings{max(safest.Lease, f.Lease), safest.WALSynchronous || f.WALSynchronous,
				max(safest.Synchronous, f.Synchronous), min(safest.MaximumLag, f.MaximumLag), safest.SyncStrict || f.SyncStrict}
		}
		return agreedSettings{safest, safest.Lease}
	}
	if !complete || slices.ContainsFunc(files, func(f Settings) bool { return f != files[0] }) {
		return *current
	}
	return agreedSettings{files[0], max(current.Longest, files[0].Lease)}
}

// Settings returns the fleet's settings. ok is false until the member has received them.
func (m *Member) Settings() (s Settings, ok bool) {
	if agreed := m.records.settings.Load(); agreed != nil {
		return agreed.Settings, true
	}
	return Settings{}, false
}

// Lease returns the fleet's lease duration, or the file's value until the member has received the
// fleet's.
func (m *Member) Lease() time.Duration {
	if s, ok := m.Settings(); ok {
		return s.Lease
	}
	return m.Config.Lease
}

// LongestLease returns how long a member that is cut off may go on writing.
func (m *Member) LongestLease() time.Duration {
	if agreed := m.records.settings.Load(); agreed != nil {
		return agreed.Longest
	}
	return m.Config.Lease
}

// establishSettings gives a record its first settings. It returns false if it could not save them.
func (l *leadership) establishSettings(ctx context.Context) bool {
	if l.records.settings.Load() != nil {
		return true
	}
	l.awaitMembers(ctx, l.Lease())
	return l.saveSettings(nextSettings(nil, l.statuses())) == nil
}

// followFiles changes the fleet's settings when the members' files agree on new ones, until ctx ends.
func (l *leadership) followFiles(ctx context.Context) {
	changed := l.now()
	for sleep.Period(ctx, 100*time.Millisecond) {
		current := l.records.settings.Load()
		next := nextSettings(current, l.statuses())
		if next == *current && l.now() > changed+2*current.Longest {
			next.Longest = next.Lease
		}
		if next == *current {
			continue
		}
		if err := l.saveSettings(next); err != nil {
			l.Log.Warn("could not change the fleet's settings", "error", err)
			continue
		}
		changed = l.now()
		if differences := current.Differences(next.Settings); len(differences) > 0 {
			l.Log.Info("the fleet has adopted the settings in its members' files", "changes", strings.Join(differences, "; "))
		}
	}
}

// saveSettings commits the settings before any lease is granted under them.
func (l *leadership) saveSettings(s agreedSettings) error {
	l.saving.Lock()
	defer l.saving.Unlock()
	if err := l.apply(l.Load(), &s); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leases.SetLease(s.Lease)
	return nil
}
