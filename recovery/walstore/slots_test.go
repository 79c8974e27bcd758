package walstore

import (
	"fmt"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestClassifySlots(t *testing.T) {
	member := slotNames{base: "kept", current: "kept_a", former: []string{"old"}, others: []string{"kept_a", "kept_b", "kept_node_1"}}
	streaming := cluster.Slot{Name: "kept_a", Active: true}
	for _, test := range []struct {
		what    string
		names   slotNames
		primary bool
		actual  []cluster.Slot
		want    string // want has the slots to drop and the slots to report.
	}{
		{"renamed", member, true, []cluster.Slot{streaming, {Name: "old"}}, "[old] []"},
		{"the new slot is not in use yet", member, true, []cluster.Slot{{Name: "kept_a"}, {Name: "old"}}, "[] [old]"},
		{"wal.slot was removed", slotNames{former: []string{"old"}}, true, []cluster.Slot{{Name: "old"}, {Name: "_x"}}, "[old] []"},
		{"a former primary", member, false, []cluster.Slot{{Name: "kept_a"}, {Name: "kept_b"}, {Name: "old"}}, "[kept_a old] []"},
		{"unknown owners", member, true, []cluster.Slot{streaming, {Name: "kept"}, {Name: "kept_c"}}, "[] [kept kept_c]"},
		{"other owners", member, true, []cluster.Slot{{Name: "kept", Active: true}, {Name: "kept_b"}, {Name: "kept_node_1"},
			{Name: "kept_x", Logical: true}, {Name: "kepter"}}, "[] []"},
	} {
		drop, unknown := test.names.classify(test.actual, test.primary)
		if got := fmt.Sprint(drop.Absent, unknown); got != test.want || drop.OnStandby == test.primary {
			t.Errorf("%s: got %s, want %s; %+v", test.what, got, test.want, drop)
		}
	}
}
