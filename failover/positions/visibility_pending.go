package positions

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// pendingXIDs holds the transactions that a standby may have shown as committed while the primary does
// not show them yet. These were running on the primary at a poll that began after the standby's answer.
// A commit that the standby has shown is in the WAL by then, so it is either among them or visible on
// the primary. The type is a plain value, and its zero value means that nothing is pending.
type pendingXIDs struct {
	began time.Time // began is when the poll that found xids began.
	xids  []int64
	polls int  // polls counts the polls of the primary, including that one.
	asked bool // asked is set once the standby was asked which of xids it has finished.
}

// observe applies the transactions that were running on the primary at a poll that started at began.
// Everything that the standby had shown before until is visible on the primary. until is zero if no
// such time is known yet.
func (d pendingXIDs) observe(began time.Time, running []int64) (next pendingXIDs, until time.Time) {
	d.polls++
	d.xids = slices.DeleteFunc(slices.Clone(d.xids), func(x int64) bool { return !slices.Contains(running, x) })
	until = d.coveredUntil()
	if until.IsZero() && !d.began.IsZero() {
		return d, until
	}
	d = pendingXIDs{began: began, xids: running, polls: 1}
	if len(running) == 0 {
		return pendingXIDs{}, began
	}
	return d, until
}

// coveredUntil returns began once no transaction is pending, and zero otherwise.
func (d pendingXIDs) coveredUntil() time.Time {
	if len(d.xids) > 0 {
		return time.Time{}
	}
	return d.began
}

// shouldAskStandby reports whether to query the standby. Most transactions have ended by the second
// poll, and the rest may run for a long time.
func (d pendingXIDs) shouldAskStandby() bool { return d.polls >= 2 && !d.asked && len(d.xids) > 0 }

// applyStandbyAnswer keeps only the transactions that the standby shows as finished.
func (d pendingXIDs) applyStandbyAnswer(finished []int64) (next pendingXIDs, until time.Time) {
	d.xids, d.asked = finished, true
	until = d.coveredUntil()
	if !until.IsZero() {
		d = pendingXIDs{}
	}
	return d, until
}

// parseSnapshot returns xmax and the running transactions below it, from the text of a pg_snapshot.
func parseSnapshot(text string) (xmax int64, running []int64, err error) {
	parts := strings.Split(text, ":")
	if len(parts) != 3 {
		return 0, nil, fmt.Errorf("%q is not a snapshot", text)
	}
	xmax, err = strconv.ParseInt(parts[1], 10, 64)
	if err != nil || parts[2] == "" {
		return xmax, nil, err
	}
	for word := range strings.SplitSeq(parts[2], ",") {
		xid, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return 0, nil, err
		}
		running = append(running, xid)
	}
	return xmax, running, nil
}

// widenXID extends a 32-bit transaction ID to 64 bits, using a full ID that is less than 2^31 away.
func widenXID(xid, near int64) int64 { return near + int64(int32(uint32(xid)-uint32(near))) }
