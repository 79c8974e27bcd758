package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Caller is the user who runs a command.
type Caller struct {
	User   string `json:"User,omitempty"`
	Client string `json:"Client,omitempty"` // Client is the address that the user has connected from.
}

type callerKey struct{}

func callerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// commandRecord adds the events of one command. Its zero value adds none.
type commandRecord struct {
	events  *cluster.Events
	text    string
	details cluster.Command
}

// maxRecordedValue is the length in bytes at which the value of a setting is cut off.
const maxRecordedValue = 1 << 10

// recordStart adds the first event. job may be nil.
func recordStart(events *cluster.Events, by Caller, stmt *statement, job *cluster.Job) commandRecord {
	r := commandRecord{events, by.User + ": " + stmt.text,
		cluster.Command{Client: by.Client, Value: stmt.value, Job: job}}
	if len(stmt.value) > maxRecordedValue {
		r.details.Value = strings.ToValidUTF8(stmt.value[:maxRecordedValue], "") + "..."
	}
	r.details.Start = r.add("")
	return r
}

func (r commandRecord) end(err error, job *cluster.Job) {
	r.details.Outcome, r.details.Job = outcomeOf(err), job
	if err != nil {
		r.add(" failed: " + err.Error())
	} else {
		r.add(" succeeded")
	}
}

func (r commandRecord) add(suffix string) (sequence uint64) {
	return r.events.Add(cluster.Event{At: time.Now(), Node: cluster.NoNode, Kind: cluster.EventCommand,
		Text: r.text + suffix, Command: r.details})
}

func outcomeOf(err error) cluster.Outcome {
	switch {
	case err == nil:
		return cluster.Succeeded
	case errors.Is(err, context.Canceled), asSQLError(err).Code == sqlstate.QueryCanceled:
		return cluster.Canceled
	}
	return cluster.Failed
}
