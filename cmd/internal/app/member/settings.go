package member

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// settingsOf returns the keys of a file that a fleet agrees on. Package fleet adds the lease.
func settingsOf(cfg *config.Config) *fleet.Settings {
	return &fleet.Settings{WALSynchronous: cfg.WAL.Synchronous, Synchronous: cfg.Failover.Synchronous, MaximumLag: uint64(cfg.Failover.MaximumLag),
		SyncStrict: cfg.Failover.SynchronousStrict}
}

// comparedKeys returns the keys that take effect on whichever member leads, and that CHECK therefore compares.
func comparedKeys(cfg *config.Config) *map[string]string {
	return &map[string]string{"fleet.virtual_ip": cfg.Fleet.VirtualIP, "wal.name": cfg.WAL.Name, "failover.auto": strconv.FormatBool(cfg.Failover.Auto),
		"failover.self_fence": strconv.FormatBool(cfg.Failover.SelfFence)}
}

// differencesFromLeader returns a problem for each compared key in which a member's file differs from
// the leader's.
func differencesFromLeader(s fleet.Status, all []fleet.Status) (found []report.Finding) {
	i := slices.IndexFunc(all, func(other fleet.Status) bool { return other.Role == "leader" })
	if i < 0 {
		return nil
	}
	leader := all[i].Keys
	for _, key := range slices.Sorted(maps.Keys(leader)) {
		if own, known := s.Keys[key]; known && own != leader[key] {
			found = append(found, report.Finding{Problem: fmt.Sprintf("%s is %q in its file and %q in the leader's", key, own, leader[key]),
				Hint: "use the same value in all files, because the fleet uses the value of whichever member is the leader"})
		}
	}
	return found
}

// SetFileSettings records the values in this member's file, which it reports to the other members.
func (m *Member) SetFileSettings(cfg *config.Config) {
	m.fileSettings.Store(settingsOf(cfg))
	m.fileKeys.Store(comparedKeys(cfg))
}

// WithSettings replaces the file's values in c with those of the fleet. m may be nil.
func (m *Member) WithSettings(c decide.Config) decide.Config {
	if m == nil {
		return c
	}
	if s, agreed := m.Settings(); agreed {
		c.Synchronous, c.SynchronousStrict, c.MaximumLag = s.Synchronous, s.SyncStrict, config.Size(s.MaximumLag)
	}
	c.Lease = m.LongestLease()
	return c
}

// settingsChanged wakes followSettings. Raft's state machine calls it, so it must not block.
func (m *Member) settingsChanged() {
	select {
	case m.settingsUpdates <- struct{}{}:
	default:
	}
}

// followSettings applies the fleet's settings whenever they change, until ctx ends.
func (m *Member) followSettings(ctx context.Context) {
	for {
		select {
		case <-m.settingsUpdates:
			m.local.ReconfigureFailover(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// settingsDifferences describes how a member's file differs from the fleet's settings, or returns an
// empty string.
func (m *Member) settingsDifferences(s fleet.Status) string {
	agreed, ok := m.Settings()
	if !ok || s.Settings == nil || s.Role == "witness" {
		return ""
	}
	return strings.Join(agreed.Differences(*s.Settings), "; ")
}

const settingsHint = "the fleet's values stay in effect until all members are reachable and have the same new values in their files"

// SettingsNotes returns a note for the user if a change of the configuration concerns a setting that the
// fleet must agree on.
func SettingsNotes(before, after *config.Config) []string {
	if *settingsOf(before) == *settingsOf(after) {
		return nil
	}
	return []string{settingsHint}
}

// awaitSettings waits briefly for the fleet to adopt the settings that this member has reloaded. The
// notes list the settings that still differ.
func (m *Member) awaitSettings() (notes []string) {
	ctx, cancel := context.WithTimeout(context.Background(), agreementTimeout)
	defer cancel()
	for {
		file := *m.fileSettings.Load()
		file.Lease = m.Config.Lease
		differences := m.settingsDifferences(fleet.Status{Info: fleet.Info{Settings: &file}})
		if differences == "" {
			m.local.ReconfigureFailover(ctx)
			return nil
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return []string{"member " + m.Name + ": " + differences + "; " + settingsHint}
		}
	}
}
