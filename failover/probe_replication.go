package failover

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// queryReplication reads a node's replication settings, WAL receiver, WAL senders and slots, in one query.
func queryReplication(ctx context.Context, conn *pgx.Conn, r *decide.Report) (err error) {
	var delay float64
	var limits []int
	var restoreCommand, standbySlots string
	var senders []senderRow
	var receivers []receiverRow
	standby := r.Role == cluster.Standby
	columns := []any{&r.SyncNames, &r.Asynchronous, &r.ClusterName, &r.SlotName, &r.TargetTimeline, &r.ReadOnly, &restoreCommand, &delay, &limits,
		&senders, &r.Slots}
	if standby {
		columns = append(columns, &receivers)
	} else {
		columns = append(columns, &r.Archiver.Busy, &r.Archiver.Last, &r.Disk.WritesWAL, &r.Disk.Writes,
			&standbySlots, &r.FailoverSlots)
	}
	asked := time.Now()
	if err := conn.QueryRow(ctx, sql.ReplicationState(standby, decide.LimitSettings[:])).Scan(columns...); err != nil {
		return err
	}
	at := midpoint(asked)
	r.RestoreReplaced = needsOwnRestoreCommand(ctx, conn, restoreCommand)
	copy(r.Limits[:], limits)
	if standby {
		r.Delay = seconds(delay)
	} else {
		r.Acks, r.StandbySlots = cluster.RequiredAcks(r.SyncNames), decide.SlotList(standbySlots)
	}
	r.Followers = make([]decide.Follower, len(senders))
	for i, row := range senders {
		if r.Followers[i], err = row.follower(at); err != nil {
			return err
		}
		r.Followers[i].Margin = at.Sub(asked)
	}
	if len(receivers) > 0 {
		r.Receiver, err = receivers[0].receiver(at)
		r.Receiver.Margin = at.Sub(asked)
	}
	return err
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// midpoint estimates when a node read its clock for a query that was sent at asked and has just
// returned.
func midpoint(asked time.Time) time.Time { return asked.Add(time.Since(asked) / 2) }

// queryReceiver returns the standby's WAL receiver, or the zero Receiver if there is none.
func queryReceiver(ctx context.Context, conn *pgx.Conn) (decide.Receiver, error) {
	asked := time.Now()
	rows, _ := conn.Query(ctx, sql.Receiver) // The rows carry the error.
	row, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[receiverRow])
	if errors.Is(err, pgx.ErrNoRows) {
		return decide.Receiver{}, nil
	}
	if err != nil {
		return decide.Receiver{}, err
	}
	return row.receiver(midpoint(asked))
}

// receiverRow has the columns of sql.Receiver, in their order.
type receiverRow struct {
	Status                   string
	PID                      int
	Start                    string
	Age                      float64
	Slot, Conninfo, Host     string
	Port                     int
	Silence                  float64
	StartStamp, MessageStamp float64
}

// receiver converts a row that the standby produced at the given time. Durations are measured entirely on
// the standby's clock.
func (rr receiverRow) receiver(at time.Time) (r decide.Receiver, err error) {
	r = decide.Receiver{Status: rr.Status, PID: rr.PID, Slot: rr.Slot, Host: rr.Host, Port: rr.Port, Age: seconds(rr.Silence), Started: at.Add(-seconds(rr.Age))}
	r.StartStamp, r.MessageStamp = decide.Stamp(rr.StartStamp), decide.Stamp(rr.MessageStamp)
	if info, err := cluster.ParseConninfo(rr.Conninfo); err == nil {
		r.Name, r.User = cmp.Or(info.Get("application_name"), info.Get("fallback_application_name")), info.Get("user")
		if info.Get("sslmode") != "verify-full" { // With verify-full, the host may be only a name for the certificate.
			r.Host = info.AddressOf(r.Host, r.Port)
		}
	}
	r.Start, err = cluster.ParseLSN(rr.Start)
	return r, err
}

// senderRow has the columns of sql.Replication, in their order.
type senderRow struct {
	Name, State, SyncState     string
	Sent, Write, Flush, Replay string
	PID                        int
	Age                        float64
	Slot, User, Address        string
	StartStamp                 float64
}

// follower converts a row that the node produced at the given time.
func (r senderRow) follower(at time.Time) (f decide.Follower, err error) {
	f = decide.Follower{Name: r.Name, State: r.State, SyncState: r.SyncState, PID: r.PID, Slot: r.Slot, User: r.User, Address: r.Address,
		Started: at.Add(-seconds(r.Age)), StartStamp: decide.Stamp(r.StartStamp)}
	if f.Written, err = cluster.ParseLSN(r.Write); err != nil {
		return f, err
	}
	f.Flushed, err = cluster.ParseLSN(r.Flush)
	return f, err
}
