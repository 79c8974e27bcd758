package decide

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// play returns a scenario that has run the given commands, one per line.
func play(t *testing.T, commands string) *scenario {
	sc := &scenario{t: t, now: epochStart}
	for line := range strings.Lines(strings.TrimSpace(commands)) {
		sc.command(line)
	}
	return sc
}

func TestOutlookNamesStranger(t *testing.T) {
	t.Parallel()
	sc := play(t, `
		cluster nodes=2 epoch=1 primary=0
		probe 0 primary lsn=0/500 sync=1 names=ANY_1_(*) flush=0/500
		probe 1 standby from=0 lsn=0/500
		probe 0 primary lsn=0/500 sync=1 names=ANY_1_(*) flush=0/500`)
	if o := sc.state.Explain(0, Switchover, sc.now).Outlook.Obstacle; o.Problem != "" {
		t.Fatalf("without a stranger: %+v", o)
	}
	sc.command("probe 0 primary lsn=0/500 sync=1 names=ANY_1_(*) flush=0/500 unlisted=50/barman")
	o := sc.state.Explain(0, Switchover, sc.now).Outlook.Obstacle
	if !strings.Contains(o.Problem, `"barman"`) || !strings.Contains(o.Problem, "WAL sender 50") || !strings.Contains(o.Hint, "synchronous_standby_names") {
		t.Errorf("with a stranger: %+v", o)
	}
}

// TestLossExamined checks that the findings of recoveries are saved and shown, and that none overrules
// lost commits.
func TestLossExamined(t *testing.T) {
	t.Parallel()
	for _, found := range []cluster.Loss{cluster.LostNothing, cluster.LostCommits} {
		sc := play(t, `
			cluster nodes=2
			probe 0 primary lsn=0/700
			probe 1 standby from=0 lsn=0/500
			probe 0 refused
			probe 1 standby lsn=0/600
			probe 0 refused
			done freeze 1
			done collect 1 lsn=0/600
			done await-replay 1 lsn=0/600
			done fence 0
			done promote 1 tli=2`)
		if w := sc.state.Snapshot().Switches; len(w) != 1 || w[0].Loss != cluster.LostWAL || sc.state.Changes()[0].Complete {
			t.Fatalf("after the failover: %+v\n%s", w, sc.takeOutput())
		}
		state, actions := Step(sc.state, LossExamined{Epoch: 1, Loss: found}, sc.now)
		state, _ = Step(state, LossExamined{Epoch: 1, Loss: cluster.LostNothing}, sc.now)
		if got := state.Snapshot().Switches[0]; got.Loss != found || got.Complete || state.Changes()[0].Complete != (found == cluster.LostNothing) {
			t.Errorf("after a recovery has found %q: %+v", found, got)
		}
		if actions[0].Snapshot.Switches[0].Loss != found || actions[len(actions)-1].Record.Switches[0].Loss != found {
			t.Errorf("%q is not published and saved: %v", found, actions)
		}
	}
}
