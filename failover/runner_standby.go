package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/node/slots"
)

var (
	errOperationEnded = errors.New("the operation has ended")
	errNoProgress     = errors.New("the standby makes no progress")
	errReplayWaits    = errors.New("replay is delayed, paused or waiting for a query")
)

// hasEnded reports whether the operation of an action is over.
func (r *runner) hasEnded(a decide.Action) bool { return a.Op != r.operation.Load() }

// uninterrupted returns the context for a change of a standby's settings. A statement that was canceled might
// still take effect after those of the next action.
func uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return sleep.WhileAnswered(context.WithoutCancel(ctx), decide.ConnectTimeout)
}

// freeze stops a standby's WAL receiver by emptying primary_conninfo.
func (r *runner) freeze(ctx context.Context, a decide.Action) (decide.Result, error) {
	var f decide.Result
	if err := r.lockStandbys(ctx, a); err != nil {
		return f, err
	}
	limit := r.standbySilence(a)
	if r.locks.hasSkipped(a) {
		limit -= failoverLockTimeout
	}
	ctx, cancel := sleep.WhileAnswered(ctx, limit)
	defer cancel()
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
		if f.Conninfo, err = currentConninfo(ctx, c); err != nil {
			return err
		}
		if r.hasEnded(a) {
			return errOperationEnded
		}
		if decide.OptionsOf[decide.FreezeOptions](a).MayKeepReceiver && receiverPID(ctx, c) != 0 {
			return decide.ErrStillReceiving
		}
		if err := r.alterSystem(ctx, c, a.Node, map[string]string{"primary_conninfo": ""}); err != nil {
			return err
		}
		return r.awaitReceiverStopped(ctx, c, a)
	})
	return f, err
}

// awaitReceiverStopped waits until a standby with an empty primary_conninfo has no WAL receiver. The
// startup process applies the setting asynchronously, so two consecutive polls must agree.
//
// It does so only when it needs more WAL, or the next segment. If the primary is silent, the receiver therefore stays
// for as long as replay is blocked, delayed or busy, unless pgherd can terminate it on the host.
func (r *runner) awaitReceiverStopped(ctx context.Context, c *pgx.Conn, a decide.Action) error {
	stoppedPolls := 0 // stoppedPolls counts the consecutive polls that have found no receiver.
	replay := r.newReplayWatch(a.Node)
	terminateAt := time.Now().Add(wakeInterval)
	return waitUntil(ctx, "waiting for the WAL receiver to stop", func() (bool, error) {
		var emptied bool // emptied is set once the standby has loaded the empty primary_conninfo.
		var receiver int // receiver is the process ID of the WAL receiver, or 0.
		if err := c.QueryRow(ctx, sql.FrozenReceiver).Scan(&emptied, &receiver); err != nil {
			return false, err
		}
		if emptied && receiver == 0 {
			stoppedPolls++
			return stoppedPolls >= 2, nil
		}
		stoppedPolls = 0
		replayStalled := time.Since(replay.movedAt) > r.standbySilence(a)
		timedOut := !a.Patient && time.Since(replay.unblockedAt) > freezeTimeout
		switch {
		case r.hasEnded(a):
			return false, errOperationEnded
		case replayStalled || timedOut:
			return false, decide.ErrStillReceiving
		case !emptied:
			return false, nil
		}
		if time.Now().After(terminateAt) && r.node(a.Node).Access.HasHostAccess() {
			terminateAt = time.Now().Add(time.Second)
			r.terminateReceiver(ctx, a.Node, receiver)
		}
		_, _, err := replay.poll(ctx, c)
		return false, err
	})
}

// terminateReceiver works in the background, because the host may be slower than the other ways to stop the receiver.
func (r *runner) terminateReceiver(ctx context.Context, id cluster.NodeID, pid int) {
	r.background.Go(func() {
		i, err := r.instances(id)
		if err == nil {
			err = i.EndSession(ctx, pid)
		}
		if err != nil && ctx.Err() == nil {
			r.log.Warn("could not terminate WAL receiver", "node", id, "process", pid, "error", err)
		}
	})
}

// endFormerReceiver keeps a standby from getting more WAL of an old primary that returns.
func (r *runner) endFormerReceiver(ctx context.Context, c *pgx.Conn, id cluster.NodeID) {
	if receiver := receiverPID(ctx, c); receiver != 0 && r.node(id).Access.HasHostAccess() {
		r.terminateReceiver(ctx, id, receiver)
	}
}

// receiverPID returns the process ID of a standby's WAL receiver, or 0. An error shows at the next statement.
func receiverPID(ctx context.Context, c *pgx.Conn) (pid int) {
	_ = c.QueryRow(ctx, sql.FrozenReceiver).Scan(nil, &pid)
	return pid
}

// unfreeze undoes freeze. It does not wait for the standby to stream.
func (r *runner) unfreeze(ctx context.Context, a decide.Action) error {
	return r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		defer r.reenableRestoreCommand(ctx, c, a.Node)
		return r.writeConninfo(ctx, c, a, r.peerNode(ctx, a.To), map[string]string{})
	})
}

// writeConninfo points a running standby's primary_conninfo at to, and also applies set. It keeps the
// other parameters of the current value, or of the value from before a freeze.
func (r *runner) writeConninfo(ctx context.Context, c *pgx.Conn, a decide.Action, to cluster.Node, set map[string]string) error {
	now, err := currentConninfo(ctx, c)
	if err != nil {
		return err
	}
	set["primary_conninfo"] = r.conninfoFor(a, to, cmp.Or(now, decide.OptionsOf[decide.FollowOptions](a).Conninfo))
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	return r.alterSystem(ctx, c, a.Node, set)
}

func currentConninfo(ctx context.Context, c *pgx.Conn) (string, error) {
	var text string
	err := c.QueryRow(ctx, sql.PrimaryConninfo).Scan(&text)
	return text, err
}

// conninfoFor returns old with its address changed to that of to. If old cannot be parsed, the standby
// cannot use it either, so a new value is built.
func (r *runner) conninfoFor(a decide.Action, to cluster.Node, old string) string {
	standby := r.node(a.Node)
	standby.Name = cmp.Or(decide.OptionsOf[decide.FollowOptions](a).AppName, standby.Name)
	text, err := to.RepointConninfo(old, standby, r.config.Load().Monitor)
	if err != nil {
		r.log.Warn("could not parse primary_conninfo; replacing it", "node", a.Node, "error", err)
		return to.PrimaryConninfo(standby, r.config.Load().Monitor)
	}
	return text
}

// collect reads the end of a frozen standby's WAL. The control file has only the timeline of the last
// restartpoint or minimum recovery point. If there are WAL files of a newer timeline, IDENTIFY_SYSTEM
// gives the correct one.
func (r *runner) collect(ctx context.Context, a decide.Action) (decide.Result, error) {
	o := decide.OptionsOf[decide.ReplayOptions](a)
	if o.All {
		o.LSN = cluster.MaxLSN
		a.Options = o
		if _, err := r.awaitReplay(ctx, a); err != nil {
			return decide.Result{}, err
		}
	}
	var rep decide.Report
	var newest cluster.Timeline
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
		if err := queryBasics(ctx, c, &rep); err != nil {
			return err
		}
		if rep.Delay, err = queryApplyDelay(ctx, c); err != nil {
			return err
		}
		rep.Timeline, newest, err = queryTimelines(ctx, c, rep.Timeline)
		return err
	})
	if err != nil {
		return decide.Result{}, err
	}
	f := decide.Result{SystemID: rep.SystemID, Timeline: rep.Timeline, Received: rep.Received, Replayed: rep.Replayed,
		Paused: rep.Paused, Delay: rep.Delay, EndUnknown: rep.EndUnknown && !o.All}
	if newest == f.Timeline {
		return f, nil
	}
	h, err := queryHistory(ctx, r.node(a.Node), r.config.Load().Monitor)
	if err != nil {
		r.log.Warn("could not read timeline history; using the timeline from the control file", "node", a.Node, "error", err)
	} else {
		f.Timeline, f.Ancestors = h.Timeline, h.Ancestors
	}
	return f, nil
}

func queryApplyDelay(ctx context.Context, c *pgx.Conn) (time.Duration, error) {
	var delay float64
	err := c.QueryRow(ctx, sql.ApplyDelay).Scan(&delay)
	return seconds(delay), err
}

// queryTimelines returns the timeline that a standby is known to have reached, which is at least has,
// and the newest timeline for which it has a file. All WAL that it received or restored has left a
// file.
func queryTimelines(ctx context.Context, c *pgx.Conn, has cluster.Timeline) (reached, newest cluster.Timeline, err error) {
	var noted, file int64
	err = c.QueryRow(ctx, sql.KnownTimelines).Scan(&noted, &file)
	if privilege.IsDenied(err) {
		return has, 0, nil
	}
	return max(has, cluster.Timeline(noted)), cluster.Timeline(file), err
}

// repoint makes a running standby stream from a.To (PostgreSQL 13 or newer).
func (r *runner) repoint(ctx context.Context, a decide.Action) error {
	o := decide.OptionsOf[decide.FollowOptions](a)
	slot, err := r.ensureSlot(ctx, a)
	if err != nil {
		return err
	}
	to := r.peerNode(ctx, a.To)
	err = r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		if o.EndsReceiver {
			r.endFormerReceiver(ctx, c, a.Node)
		}
		return r.writeConninfo(ctx, c, a, to, map[string]string{"primary_slot_name": slot})
	})
	if err == nil && len(o.Settings) > 0 && r.node(a.Node).Access.HasHostAccess() {
		err = r.applySettings(ctx, a.Node, o.Settings)
	}
	if err != nil {
		return err
	}
	return r.awaitStreaming(ctx, a, to)
}

// wakeTimer says when a standby that should connect is told to reload again. The interval grows with the wait.
type wakeTimer struct{ began, last time.Time }

func newWakeTimer() *wakeTimer { return &wakeTimer{time.Now(), time.Now()} }

func (t *wakeTimer) isDue() bool {
	due := time.Since(t.last) > min(max(wakeInterval, time.Since(t.began)/2), time.Second)
	if due {
		t.last = time.Now()
	}
	return due
}

// isHeldUp reports whether a wait event of the startup process means a delay, a pause or, if that counts, a conflict
// with a query.
func isHeldUp(event string, countsConflict bool) bool {
	conflict := strings.HasPrefix(event, "RecoveryConflict") || slices.Contains([]string{"relation", "BufferPin", "BufferCleanup"}, event)
	return event == "RecoveryApplyDelay" || event == "RecoveryPause" || (conflict && countsConflict)
}

// awaitStreaming waits until a.Node streams from to. A standby tries its archive first, so a hanging
// restore_command is handled here too.
func (r *runner) awaitStreaming(ctx context.Context, a decide.Action, to cluster.Node) error {
	_, err := r.retryWithoutArchive(ctx, a.Node, func() (decide.Result, error) {
		return decide.Result{}, r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { return r.watchStream(ctx, c, a, to) })
	})
	return err
}

func (r *runner) watchStream(ctx context.Context, c *pgx.Conn, a decide.Action, to cluster.Node) error {
	o := decide.OptionsOf[decide.FollowOptions](a)
	wake, archive, poll := newWakeTimer(), r.watchRestore(a), replayProgress
	if o.Urgent {
		poll = r.newReplayWatch(a.Node).poll
	}
	err := waitUntil(ctx, fmt.Sprintf("waiting for streaming from node %d", a.To), func() (bool, error) {
		heldUp := false
		if wake.isDue() {
			if err := endRetryWait(ctx, c); err != nil {
				return false, err
			}
			switch at, event, err := poll(ctx, c); {
			case err != nil:
			case archive.hangs(time.Now(), at, event):
				return false, errRestoreHangs
			default: // A standby that lacks settings is paused until it is restarted.
				heldUp = a.Kind == decide.Repoint && len(o.Settings) == 0 && isHeldUp(event, !o.Urgent)
			}
		}
		now, err := queryReceiver(ctx, c)
		streams := now.Status == "streaming" && now.Host == to.Host && now.Port == to.Port
		if err == nil && !streams && heldUp && time.Since(wake.began) > time.Second {
			err = errReplayWaits
		}
		return streams, err
	})
	if err != nil {
		return err
	}
	r.awaitTimeline(ctx, c, a)
	r.reenableRestoreCommand(ctx, c, a.Node)
	former := r.formerSlots(o.FormerSlots)
	for _, id := range o.Cascading { // A cascading standby may not have reconnected yet.
		former.Absent = slices.DeleteFunc(former.Absent, func(name string) bool { return name == r.node(id).SlotName() })
	}
	if _, err := slots.Reconcile(ctx, c, former); err != nil {
		r.log.Warn("could not drop former replication slots", "node", a.Node, "error", err)
	}
	return nil
}
