package walstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/slots"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// A slot that no store uses makes its node retain WAL until the disk is full. A store leaves such slots
// behind when the primary changes, and when its slot gets another name: wal.slot is changed, or the pgherd
// joins or leaves a fleet. The store drops the slots that it knows to be its own. It reports those that
// merely look like a store's, such as the slots of members that a recovery of the fleet has left out.

const (
	slotPollPeriod  = time.Second
	slotRetryPeriod = 5 * time.Second
	slotTimeout     = 5 * time.Second
)

// slotNames says whom the slots on the nodes belong to.
type slotNames struct {
	base    string   // base is wal.slot.
	current string   // current is the slot that this store uses, or "".
	former  []string // former are slots that this store has used.
	others  []string // others are the slots of the nodes and of the other members.
}

// classify returns the slots of a node that the store should drop, and the names of those that it should
// report. A former slot stays on the primary until the current one has taken its place.
func (n slotNames) classify(actual []cluster.Slot, primary bool) (drop slots.Want, unknown []string) {
	current, _ := cluster.FindSlot(actual, n.current)
	drop.OnStandby = !primary
	for _, s := range actual {
		switch {
		case s.Logical || s.Synced || (s.Name == n.current && primary):
		case s.Name == n.current:
			drop.Absent = append(drop.Absent, s.Name)
		case slices.Contains(n.others, s.Name):
		case slices.Contains(n.former, s.Name) && (!primary || n.current == "" || current.Active):
			drop.Absent = append(drop.Absent, s.Name)
		case slices.Contains(n.former, s.Name), !s.Active && n.base != "" && (s.Name == n.base || strings.HasPrefix(s.Name, n.base+"_")):
			unknown = append(unknown, s.Name)
		}
	}
	return drop, unknown
}

func (s *Service) slotNames(now *cluster.Snapshot) slotNames {
	names := slotNames{base: s.baseSlot, current: s.cfg.Slot}
	for _, n := range now.ConfiguredNodes() {
		names.others = append(names.others, n.SlotName())
	}
	if s.fleet != nil {
		for _, m := range s.fleet.Statuses() {
			names.others = append(names.others, MemberSlot(s.baseSlot, m.Name), m.WAL.Slot)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	names.former = slices.DeleteFunc(slices.Clone(s.promise.Slots), func(name string) bool { return name == s.cfg.Slot })
	return names
}

// watchSlots runs cleanSlots whenever the nodes in service or the slots' owners have changed, and repeats
// it while something is left to do, until ctx ends.
func (s *Service) watchSlots(ctx context.Context) {
	var cleaned string
	var retryAt time.Time
	for sleep.For(ctx, slotPollPeriod) {
		now := s.topology.Current()
		names := s.slotNames(now)
		if now.Primary == cluster.NoNode || (names.current == "" && len(names.former) == 0) {
			continue
		}
		nodes := slices.DeleteFunc(slices.Clone(now.ConfiguredNodes()), func(n cluster.NodeState) bool { return !n.Status.InService() })
		situation := fmt.Sprint(now.Epoch, names)
		for _, n := range nodes {
			situation += " " + n.Name
		}
		if situation == cleaned && (retryAt.IsZero() || time.Now().Before(retryAt)) {
			continue
		}
		cleaned, retryAt = situation, time.Time{}
		if !s.cleanSlots(ctx, names, nodes, now.Primary) {
			retryAt = time.Now().Add(slotRetryPeriod)
		} else if len(nodes) == len(now.ConfiguredNodes()) {
			s.forgetSlots(names.former)
		}
	}
}

// cleanSlots drops and reports the unused slots on nodes. It returns true if it has found none.
func (s *Service) cleanSlots(ctx context.Context, names slotNames, nodes []cluster.NodeState, primary cluster.NodeID) (clean bool) {
	clean = true
	var found []report.Finding
	for _, n := range nodes {
		ctx, cancel := sleep.WhileAnswered(ctx, slotTimeout)
		var unknown []string
		changes, err := failover.ChangeSlots(ctx, s.withSSL(n.Node), s.monitor, func(actual []cluster.Slot) (drop slots.Want) {
			drop, unknown = names.classify(actual, n.ID == primary)
			return drop
		})
		cancel()
		if err != nil {
			s.log.Debug("could not clean up the WAL store's replication slots", "node", n.ID, "error", err)
			unknown = append(unknown, changes.Drop...)
		} else if len(changes.Drop) > 0 {
			s.log.Info("dropped replication slots that the WAL store no longer uses", "node", n.ID, "slots", changes.Drop)
		}
		for _, name := range unknown {
			found = append(found, report.Finding{
				Problem: fmt.Sprintf("no WAL store uses the replication slot %s on node %d, which retains WAL", name, n.ID),
				Hint:    fmt.Sprintf("unless another program needs it, run SELECT pg_drop_replication_slot('%s') on that node", name)})
		}
		clean = clean && err == nil && len(unknown)+len(changes.Busy) == 0
	}
	s.setProblems(&s.slotProblems, found)
	return clean
}

// forgetSlots removes slots that no node has from the record, because another program may use their names later.
func (s *Service) forgetSlots(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.promise
	next.Slots = slices.DeleteFunc(slices.Clone(next.Slots), func(name string) bool { return slices.Contains(names, name) })
	if s.store != nil {
		_ = s.saveLocked(next) // After an error, the names stay in the record until the next check.
	}
}
