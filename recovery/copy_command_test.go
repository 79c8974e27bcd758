package recovery

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// shell runs a command as the nodes' owner, in the directory that holds their data directories.
func (r *rig) shell(line string) string {
	r.t.Helper()
	n, login := r.db.Node(0), r.db.Credentials()
	out, err := r.db.Instance(0).Host().Run(r.t.Context(), host.Command{Path: "sh", Args: []string{"-ec", line}, Dir: r.db.Dir(), Env: []string{
		"PATH=" + r.db.BinDir() + ":" + os.Getenv("PATH"), "PGHOST=" + n.Host, fmt.Sprint("PGPORT=", n.Port), "PGUSER=" + login.User, "PGPASSWORD=" + login.Password}})
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// wantCopyRejected asserts that a rebuild with a command fails for a reason, and leaves the directories as they were.
func (r *rig) wantCopyRejected(id cluster.NodeID, command, reason string) {
	r.t.Helper()
	identify := "ls -di " + r.db.Node(id).DataDirectory
	before, dirs := r.shell(identify), r.listDirs()
	r.engine.cfg.CopyCommand = command
	err := r.engine.RecoverWith(r.t.Context(), id, DefaultOptions(Rebuild), nil)
	if err == nil || !strings.Contains(err.Error(), reason) || !strings.Contains(wire.HintOf(err), "WITH (source = ") || r.shell(identify) != before {
		r.t.Fatalf("%s: %v, want %q and an unchanged directory", command, err, reason)
	}
	r.wantDirs(dirs...)
}

func TestCopyCommand(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {}, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("wal_keep_size", "0"))
	r.shell("pg_basebackup -D backup -c fast -N")
	restore := "cp -a " + r.db.Dir() + `/backup/. "$PGHERD_TARGET"`
	r.wantCopyRejected(1, `touch "$PGHERD_TARGET/half"; echo the repository is gone; exit 3`, "exit status 3: the repository is gone")
	r.wantCopyRejected(1, "true", "not a data directory")
	r.wantCopyRejected(1, restore+`; ln -s /nowhere "$PGHERD_TARGET/pg_tblspc/99"`, "tablespace 99")

	r.engine.cfg.CopyCommand = restore + "; sleep 600"
	dirs := r.listDirs()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := r.engine.RecoverWith(ctx, 1, DefaultOptions(Rebuild), func(p Progress) {
		if p.Step == StepBackup && p.Bytes > 0 {
			cancel()
		}
	})
	if !isCancelled(err) {
		t.Errorf("after the first progress report and a cancellation: %v", err)
	}
	r.wantDirs(dirs...)

	r.engine.cfg.CopyCommand = restore
	if x, err := r.engine.Explain(t.Context(), 1, DefaultOptions(Rebuild)); err != nil || !strings.Contains(x.Describe(StepBackup), "copy_command") {
		t.Errorf("Explain: %+v, %v", x, err)
	}
	r.recoverWith(1, 0, DefaultOptions(Rebuild), "rebuilt with recovery.copy_command")

	r.db.Stop(1)
	r.dropSlots()
	r.db.RemoveWAL(0, r.db.Position(0))
	r.wantCopyRejected(1, restore, "WAL that the primary has removed")
	r.recoverWith(1, 0, Options{Procedure: Rebuild, Source: 0}, "rebuilt from node 0")
}

// TestPgBackRest restores backups from before and after a failover. The archive also has WAL that the old primary
// wrote afterward, the cluster has a tablespace, and the nodes have no restore_command.
func TestPgBackRest(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Program(t, "pgbackrest")
	r := newRig(t, func(*Config) {}, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("archive_mode", "on"), pgtest.WithSetting("wal_keep_size", "0"))
	dir := r.db.Dir()
	tool := "pgbackrest --config=" + dir + "/backrest.conf --stanza=main"
	r.shell(`mkdir space0 repo; printf '%s\n' [global] repo1-path=$PWD/repo lock-path=$PWD/repo/lock spool-path=$PWD/repo/spool log-level-file=off ` +
		`start-fast=y compress-type=lz4 repo1-bundle=y >backrest.conf`)
	onNode0 := fmt.Sprintf("%s --pg1-path=%s/node0 --pg1-port=%d ", tool, dir, r.db.Node(0).Port)
	if out := r.shell(onNode0 + "stanza-create 2>&1 || true"); strings.Contains(out, "unexpected control version") {
		pgtest.Unavailable(t, "this pgBackRest is too old for PostgreSQL %d", pgtest.Major(t))
	}
	for id := range cluster.NodeID(2) {
		r.db.Exec(id, "ALTER SYSTEM SET archive_command = '"+tool+" --pg1-path=$PWD archive-push %p'")
		r.db.Reload(id)
	}
	r.db.Stop(1)
	r.db.Exec(0, "CREATE TABLESPACE fast LOCATION '"+dir+"/space0'")
	r.db.Exec(0, "CREATE TABLE orders TABLESPACE fast AS SELECT 1 AS id")
	r.engine.cfg.TablespaceMapping = func(id cluster.NodeID) map[string]string {
		return map[string]string{fmt.Sprint(dir, "/space", 1-id): fmt.Sprint(dir, "/space", id)}
	}
	r.shell(onNode0 + "backup")
	first := strings.TrimSpace(r.shell("readlink repo/backup/main/latest"))
	restore := tool + ` --pg1-path="$PGHERD_TARGET" restore --tablespace-map=fast=$PGHERD_TABLESPACE_` +
		r.queryText(0, "SELECT oid::text FROM pg_tablespace WHERE spcname = 'fast'")
	r.db.Exec(0, "INSERT INTO orders VALUES (2)")
	r.engine.cfg.CopyCommand = restore
	r.recoverWith(1, 0, DefaultOptions(Rebuild))

	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "INSERT INTO orders VALUES (-1)")
	r.shell(onNode0 + "backup")
	r.db.Stop(0)
	r.setPrimary(1)
	r.db.Exec(1, "INSERT INTO orders VALUES (3)")
	r.db.RemoveWAL(1, r.db.Position(1))
	// A recent pgBackRest refuses this backup itself, unless it is told to stay on the backup's timeline.
	r.wantCopyRejected(0, restore+" --target-timeline=current", "does not belong to the primary's history")
	r.engine.cfg.CopyCommand = restore + " --set=" + first
	r.recoverWith(0, 1, DefaultOptions(Rebuild))
	r.want(0, "SELECT array_agg(id ORDER BY id)::text FROM orders", "{1,2,3}")
	if left, err := r.db.Instance(0).RestoreCommand(t.Context()); left != "" || err != nil {
		t.Errorf("the node has kept the restore_command %q: %v", left, err)
	}
}

func TestCopyHistory(t *testing.T) {
	t.Parallel()
	primary := &ServerFacts{SystemIdentifier: "7", Timeline: 4, Position: 900, History: []cluster.Ancestor{{Timeline: 1, Switch: 100}, {Timeline: 3, Switch: 500}}}
	for _, c := range []struct {
		copied cluster.History
		want   string
	}{
		{cluster.History{SystemID: "7", Timeline: 1, End: 100}, "<nil>"},
		{cluster.History{SystemID: "7", Timeline: 3, End: 400}, "<nil>"},
		{cluster.History{SystemID: "7", Timeline: 4, End: 900}, "<nil>"},
		{cluster.History{SystemID: "8", Timeline: 4, End: 600}, "another cluster"},
		{cluster.History{SystemID: "7", Timeline: 1, End: 101}, "diverged"},
		{cluster.History{SystemID: "7", Timeline: 3, End: 501}, "diverged"},
		{cluster.History{SystemID: "7", Timeline: 4, End: 600, Ancestors: []cluster.Ancestor{{Timeline: 1, Switch: 90}}}, "diverged"},
		{cluster.History{SystemID: "7", Timeline: 2, End: 200}, "never been"},
		{cluster.History{SystemID: "7", Timeline: 5, End: 800}, "never been"},
		{cluster.History{SystemID: "7", Timeline: 4, End: 901}, "only at"},
	} {
		if got := fmt.Sprint(checkCopyHistory(c.copied, primary)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s, want %q", c.copied, got, c.want)
		}
	}
}
