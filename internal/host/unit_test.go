package host

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestFindUnit checks that a server's unit is found by its PID while the server runs, and otherwise by
// the command that the unit would start.
func TestFindUnit(t *testing.T) {
	const shown = `MainPID=812
Environment=PGDATA=/srv/other
ExecStart={ path=/usr/sbin/sshd ; argv[]=/usr/sbin/sshd -D $SSHD_OPTS ; ignore_errors=no }
Id=ssh.service

MainPID=900
Environment=PG_OOM_ADJUST_FILE=/proc/self/oom_score_adj PGDATA=/var/lib/pgsql/15/data/
ExecStart={ path=/usr/pgsql-15/bin/postgres ; argv[]=/usr/pgsql-15/bin/postgres -D ${PGDATA} ; ignore_errors=no }
Id=postgresql-15.service

MainPID=0
ExecStart={ path=/usr/bin/pg_ctlcluster ; argv[]=/usr/bin/pg_ctlcluster --skip-systemctl-redirect 15-main start ; ignore_errors=yes }
Id=postgresql@15-main.service

MainPID=0
ExecStart={ path=/opt/pg/bin/postgres ; argv[]=/opt/pg/bin/postgres -D /etc/blue ; ignore_errors=no }
Id=blue.service

MainPID=0
Environment=PGDATA=/srv/green
ExecStart={ path=/usr/bin/wal-g ; argv[]=/usr/bin/wal-g backup-push ; ignore_errors=no }
Id=postgresql-backup.service

MainPID=0
LoadState=masked
Id=postgresql@15-next.service
`
	for _, c := range []struct {
		pid                int
		data, config, want string
	}{
		{900, "/var/lib/pgsql/15/data", "", "postgresql-15.service"},
		{901, "/var/lib/pgsql/15/data", "", "outside postgresql-15.service"}, // pg_ctl started this server.
		{0, "/var/lib/pgsql/15/data", "", "postgresql-15.service"},
		{0, "/var/lib/postgresql/15/main", "/etc/postgresql/15/main/postgresql.conf", "postgresql@15-main.service"},
		{0, "/var/lib/postgresql/15/next", "/etc/postgresql/15/next/postgresql.conf", ""},
		{0, "/srv/blue", "/etc/blue/postgresql.conf", "blue.service"},
		{0, "/srv/green", "", ""},
	} {
		u := unitQuery{pid: c.pid, group: "ssh.service", dataDirectory: c.data, configFile: c.config}.find(shown)
		got := u.name
		if c.pid != 0 && !u.hasServer {
			got = "outside " + got
		}
		if got != c.want {
			t.Errorf("process %d in %s, %s: unit %q, want %q", c.pid, c.data, c.config, got, c.want)
		}
	}
}

func FuzzFindUnit(f *testing.F) {
	f.Add("Id=db.service\nMainPID=7\n\nId=postgresql.service\nEnvironment=PGDATA=/d\n")
	f.Fuzz(func(t *testing.T, shown string) {
		if u := (unitQuery{dataDirectory: "/d"}).find(shown); u.hasServer || !strings.Contains(shown, u.name) {
			t.Errorf("a stopped server has the unit %+v", u)
		}
	})
}

// TestReleasedUnitNote checks that a note written by release 0.4.0 names the unit of a stopped server.
func TestReleasedUnitNote(t *testing.T) {
	i := Instance{node: cluster.Node{DataDirectory: "testdata/main"}}
	clues, err := exec.Command("sh", "-c", unitCluesScript, "pgherd", "0", i.unitNote(), "").Output()
	if err != nil {
		t.Fatal(err)
	}
	q := unitQuery{noted: ParseProperties(string(clues))["noted"], dataDirectory: i.node.DataDirectory}
	if u := q.find("Id=other.service\n\nId=database.service\n"); u.name != "database.service" {
		t.Errorf("the unit is %q", u.name)
	}
}
