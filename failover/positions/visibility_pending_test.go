package positions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestPendingXIDs checks that the commits that a standby may have shown are known to be visible on the
// primary once the transactions that ran at a poll have ended, or once the standby reports that it has
// finished none of them.
func TestPendingXIDs(t *testing.T) {
	t.Parallel()
	var d pendingXIDs
	var until time.Time
	poll := func(ms int, running ...int64) { d, until = d.observe(at(time.Duration(ms)*time.Millisecond), running) }
	expect := func(step string, ms int, due bool) {
		t.Helper()
		want := time.Time{}
		if ms > 0 {
			want = at(time.Duration(ms) * time.Millisecond)
		}
		if !until.Equal(want) || d.shouldAskStandby() != due {
			t.Errorf("%s: covered until %v, want %v; due %v, want %v", step, until, want, d.shouldAskStandby(), due)
		}
	}
	poll(1)
	expect("nothing runs", 1, false)
	poll(2, 7, 8)
	expect("two run", 0, false)
	poll(3, 8, 9)
	expect("one is still running", 0, true)
	poll(4, 9)
	expect("both have ended, and another one began later", 2, false)
	poll(5, 9)
	expect("that one is still running", 0, true)
	d, until = d.applyStandbyAnswer([]int64{9})
	expect("and the standby has finished it", 0, false)
	poll(6, 9, 10)
	expect("it still runs", 0, false)
	poll(7, 10)
	expect("it has ended", 4, false)
	poll(8, 10)
	d, until = d.applyStandbyAnswer(nil)
	expect("the standby has not finished the running transaction", 7, false)
	poll(9)
	expect("nothing runs any more", 9, false)
}

// TestWidenXID checks that a 32-bit transaction ID gets its epoch from a nearby 64-bit ID.
func TestWidenXID(t *testing.T) {
	t.Parallel()
	const epoch = 3 << 32
	near := []int64{epoch + 5, epoch + 5, epoch - 5, epoch - 5}
	xids := []int64{7, 1<<32 - 2, 1<<32 - 7, 3}
	want := []int64{epoch + 7, epoch - 2, epoch - 7, epoch + 3}
	for i := range near {
		xids[i] = widenXID(xids[i], near[i])
	}
	if !slices.Equal(xids, want) {
		t.Errorf("got %d, want %d", xids, want)
	}
}

func FuzzParseSnapshot(f *testing.F) {
	for _, text := range []string{"10:20:", "10:20:10,14,15", "4294967306:4294967316:4294967306", "", "1:2:,"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		xmax, running, err := parseSnapshot(text)
		if err != nil {
			return
		}
		list := strings.Trim(strings.ReplaceAll(fmt.Sprint(running), " ", ","), "[]")
		again, same, err := parseSnapshot(fmt.Sprintf("0:%d:%s", xmax, list))
		if err != nil || again != xmax || !slices.Equal(same, running) {
			t.Errorf("%q gives %d and %v, but then %d, %v and %v", text, xmax, running, again, same, err)
		}
	})
}

func TestParseSnapshot(t *testing.T) {
	xmax, running, err := parseSnapshot("4294967306:4294967316:4294967306,4294967309")
	if err != nil || xmax != 1<<32+20 || !slices.Equal(running, []int64{1<<32 + 10, 1<<32 + 13}) {
		t.Errorf("got %d, %v and %v", xmax, running, err)
	}
}
