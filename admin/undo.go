package admin

import (
	"context"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/report"
)

// A command that fails leaves the clients as it found them. In a fleet it may fail on another member, so each member
// keeps the means to undo what it has done.

// saveHolds returns the function that undoes a PAUSE, SUSPEND or KILL of a database that follows the call. RESUME
// alone would also end what earlier commands have done.
func saveHolds(ctx context.Context, g Gates, database string) (restore func()) {
	before := map[string]report.Gate{}
	for _, name := range g.GatedDatabases() {
		if database == "" || name == database {
			before[name] = g.Gate(name)
		}
	}
	return func() {
		if !g.Resume(database) {
			return // An administrator has resumed the clients meanwhile.
		}
		for name, gate := range before {
			if gate.Paused {
				g.Pause(name)
			}
		}
		for name, gate := range before {
			if gate.Suspended {
				_, _ = g.Suspend(context.WithoutCancel(ctx), name) // If this fails, the clients continue.
			}
		}
	}
}

type undoKey struct{}

// offerUndo says how to undo a command that has succeeded in this process. It does nothing unless ctx comes from
// undoList.collect.
func offerUndo(ctx context.Context, undo func()) {
	if keep, ok := ctx.Value(undoKey{}).(func(func())); ok {
		keep(undo)
	}
}

// undoList holds what offerUndo was given for the latest commands of the fleet.
type undoList struct {
	mu      sync.Mutex
	entries []undoEntry
}

type undoEntry struct {
	id   string
	undo func()
}

const maxUndoEntries = 100

// collect returns the context for the command that has this MemberCommand.ID.
func (l *undoList) collect(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, undoKey{}, func(undo func()) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.entries = append(l.entries[max(0, len(l.entries)-maxUndoEntries):], undoEntry{id, undo})
	})
}

// run undoes a command once. It does nothing if the command has not succeeded here.
func (l *undoList) run(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.entries, func(e undoEntry) bool { return e.id == id }); i >= 0 {
		l.entries[i].undo()
		l.entries = slices.Delete(l.entries, i, i+1)
	}
}
