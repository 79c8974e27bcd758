package member

import (
	"context"
	"time"
)

// roleHooks runs fleet.on_leader when this member becomes the leader, and fleet.on_follower at startup
// and when it stops being the leader. Hooks run one at a time. If the role changes several times while
// a hook runs, only the last role counts.
type roleHooks struct {
	changes chan bool // changes has one slot for the latest role, which is true for leader.
	command func(leads bool) (name, command string)
	run     func(ctx context.Context, name, command string)
	// reelection is not nil if the last process was the leader. It fires when this one should be.
	reelection <-chan time.Time
}

// inherit spares a leader's new process the follower hook, if it leads again within the given time.
func (r *roleHooks) inherit(leads bool, within time.Duration) {
	r.reelection = nil
	if leads {
		r.reelection = time.After(within)
	}
}

// setLeader records a role change and replaces one that is still pending. It never blocks.
func (r *roleHooks) setLeader(leads bool) {
	for {
		select {
		case r.changes <- leads:
			return
		default:
		}
		select {
		case <-r.changes:
		default:
		}
	}
}

// loop runs the hooks until ctx ends. If the last hook was on_leader, it runs on_follower before it
// returns.
func (r *roleHooks) loop(ctx context.Context) {
	last := false
	if r.reelection != nil {
		select {
		case last = <-r.changes:
		case <-r.reelection:
		case <-ctx.Done():
		}
	}
	r.runHook(ctx, last)
	for {
		select {
		case leads := <-r.changes:
			if leads != last {
				r.runHook(ctx, leads)
				last = leads
			}
		case <-ctx.Done():
			if last {
				r.runHook(context.WithoutCancel(ctx), false)
			}
			return
		}
	}
}

func (r *roleHooks) runHook(ctx context.Context, leads bool) {
	if name, command := r.command(leads); command != "" {
		r.run(ctx, name, command)
	}
}
