package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// interruptedRewind is an Instance whose rewind fails after it has copied the source's files.
type interruptedRewind struct {
	Instance
	losesHost bool // losesHost makes the host unreachable afterwards, so that the job cannot clean up.
	failed    bool
}

func (i *interruptedRewind) Rewind(ctx context.Context, r host.Rewind) error {
	i.failed = true
	return errors.Join(i.Instance.Rewind(ctx, r), errors.New("interrupted"))
}

func (i *interruptedRewind) Running() (bool, error) {
	if i.failed && i.losesHost {
		return false, cluster.ErrHostUnreachable
	}
	return i.Instance.Running()
}

// TestInterruptedRewindKeepsConfiguration checks that the rebuild after an interrupted rewind gives the node its
// own configuration, and not the one that pg_rewind has copied from the source.
func TestInterruptedRewindKeepsConfiguration(t *testing.T) {
	pgtest.Variant(t) // See TestControlFileSurvivesARewind.
	t.Parallel()
	for name, losesHost := range map[string]bool{"cleaned up": false, "left behind": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRewindRig(t)
			r.diverge(r.db.Stop)
			node, open := r.db.Node(0), r.engine.instances
			r.engine.instances = func(id cluster.NodeID) (Instance, error) {
				return &interruptedRewind{Instance: r.db.Instance(id), losesHost: losesHost}, nil
			}
			if err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Rewind), nil); err == nil || !strings.Contains(err.Error(), "interrupted") {
				t.Fatalf("the rewind ended with %v", err)
			}
			r.engine.instances = open
			r.engine.tryRefreshProfile(t.Context(), node)
			if saved, err := r.engine.profiles.load(node); err != nil || saved.Slot == r.db.Node(1).SlotName() {
				t.Errorf("the saved profile has the slot %q, error %v", saved.Slot, err)
			}

			r.wantRecovery(0, 1, Rebuild, StepBackup)
			r.want(0, "SHOW work_mem", "7MB")
			r.want(0, "SHOW primary_slot_name", node.SlotName())
			if _, err := os.Stat(configFilesCopy(node.DataDirectory)); err == nil {
				t.Error("the copy of the configuration is still there")
			}
		})
	}
}

// TestConfigCopyOfEarlierVersion checks that the node's configuration is restored from the copy that pgherd 0.2.0
// left beside the marker of an interrupted rewind.
func TestConfigCopyOfEarlierVersion(t *testing.T) {
	t.Parallel()
	const sample = "data.rewind.pgherd.config"
	parent := t.TempDir()
	node := cluster.Node{DataDirectory: filepath.Join(parent, "data")}
	stored, err := os.ReadFile(filepath.Join("testdata", sample))
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(parent, sample), string(stored))
	write(t, filepath.Join(node.DataDirectory, "postgresql.conf"), "port = 21269 # the source's\n")
	runner := &jobRunner{jobPlan: jobPlan{node: node, instance: host.Open(localHost(t), node, "")}}
	if restored, err := runner.undoRewind(t.Context()); !restored || err != nil {
		t.Fatalf("restored is %v, error %v", restored, err)
	}
	for name, ending := range map[string]string{
		"postgresql.conf":      "port = 21268\n",
		"postgresql.auto.conf": "work_mem = '7MB'\n",
		"pg_hba.conf":          "trust\n",
		"pg_ident.conf":        "",
		"postmaster.opts":      `"-D" "/srv/sample/n0"` + "\n",
	} {
		if text, err := os.ReadFile(filepath.Join(node.DataDirectory, name)); err != nil || !strings.HasSuffix(string(text), ending) {
			t.Errorf("%s has %q, error %v", name, text, err)
		}
	}
	if _, err := os.Stat(filepath.Join(parent, sample)); err == nil {
		t.Error("the copy of the configuration is still there")
	}
}
