package host

import (
	"context"
	"path/filepath"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/sleep"
)

// A server exits only after it has archived all its WAL, including a segment that the shutdown itself completes.
// This file keeps writes from waiting for that. It never interrupts an archive_command, which might leave half a
// file in the archive.

// childrenScript defines shell functions for the processes of a server. children sets $list, and titled tests
// the title of a process.
const childrenScript = `children() { list=; read -r list <"/proc/$1/task/$1/children"; [ -n "$list" ]; } 2>/dev/null
titled() { grep -qszE "^postgres: (.*: )?($2) *\$" "/proc/$1/cmdline"; }
archiver='archiver( +(archiving|last was|failed on) [0-9A-F]{8}[^ ]*)?'
`

// awaitWALSent waits until a server that is shutting down has exited, or has no process left that writes or sends WAL.
func (i *Instance) awaitWALSent(ctx context.Context, pid int) error {
	const script = childrenScript + `only_archives() {
	children "$1" || return
	found=false
	for pid in $list; do
		if titled "$pid" "$archiver"; then found=true; else titled "$pid" 'logger|stats collector|checkpointer|io worker [0-9]+' || return; fi
	done
	$found
}
while [ "/proc/$1/cwd" -ef "$2" ]; do
	if only_archives "$1" && "$3" -D "$2" | grep -q 'state: *shut down$'; then break; fi
	sleep 0.01
done`
	args := []string{"-c", script, "pgherd", strconv.Itoa(pid), i.node.DataDirectory, filepath.Join(i.bin, "pg_controldata")}
	if _, err := i.host.Run(ctx, Command{Path: "sh", Args: args, Env: []string{"LC_ALL=C"}}); err != nil {
		return i.wrapError("could not stop the server", err)
	}
	return nil
}

// AwaitExit waits for as long as the server is shutting down, and then reports whether one is running.
func (i *Instance) AwaitExit(ctx context.Context) (running bool, err error) {
	for {
		p, err := i.runningPostmaster()
		if err != nil || p.status != "stopping" {
			return p.pid != 0, err
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return true, i.wrapError("the server is still archiving its WAL", ctx.Err())
		}
	}
}

// PauseArchiver waits until the archiver has finished its current file. After SIGTERM, it begins no other, not
// even in a shutdown. The files stay marked as ready. PostgreSQL starts a new archiver with the server, or after
// a minute or two if there is no shutdown.
func (i *Instance) PauseArchiver(ctx context.Context) error {
	const script = childrenScript + `children "$1"
for pid in $list; do
	if titled "$pid" "$archiver"; then
		kill -TERM "$pid"
		while children "$pid"; do sleep 0.05; done
		break
	fi
done`
	p, err := i.runningPostmaster()
	if err == nil && p.pid != 0 {
		_, err = i.host.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "pgherd", strconv.Itoa(p.pid)}})
	}
	return err
}
