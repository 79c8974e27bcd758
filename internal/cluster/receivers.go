package cluster

import "time"

// Stream identifies one replication stream that a standby receives. The zero Stream means that there is
// none.
type Stream struct {
	PID   int `json:"PID"`   // PID is the process ID of the WAL receiver.
	Start LSN `json:"Start"` // Start is the LSN at which streaming started.
}

// Receiver is a row of pg_stat_replication for a client that streams the primary's WAL but is not a
// node, such as pgherd receivewal, pg_receivewal or a base backup.
type Receiver struct {
	Name      string // Name is the client's application_name.
	State     string
	SyncState string
	Written   LSN
	Flushed   LSN // Flushed is 0 for a client that reports no flush position, such as a base backup.
}

// Receivers lists the receivers that were connected to the primary at one time.
type Receivers struct {
	Primary   NodeID
	QueriedAt time.Time // QueriedAt is taken before the query is sent.
	End       LSN       // End is the end of the primary's WAL at that time.
	List      []Receiver
}

// SetReceivers stores the list that Receivers returns. It does not notify the watchers.
func (t *Topology) SetReceivers(r Receivers) { t.receivers.Store(&r) }

// Receivers returns the list that the primary reported last.
func (t *Topology) Receivers() Receivers {
	if r := t.receivers.Load(); r != nil {
		return *r
	}
	return Receivers{Primary: NoNode}
}
