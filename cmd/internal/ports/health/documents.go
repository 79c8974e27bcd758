package health

import "github.com/pgherd/pgherd/internal/cluster"

// nodeDocument is Patroni's JSON document about one node.
type nodeDocument struct {
	Name     string           `json:"name"`
	State    string           `json:"state"`
	Role     string           `json:"role"`
	Timeline cluster.Timeline `json:"timeline,omitempty"`
	XLog     *walPosition     `json:"xlog,omitempty"`
}

type walPosition struct {
	Location cluster.LSN `json:"location,omitempty"`          // Location is set for a primary.
	Replayed cluster.LSN `json:"replayed_location,omitempty"` // Replayed is set for a standby.
}

// memberDocument is one node in Patroni's JSON document about the cluster.
type memberDocument struct {
	Name     string           `json:"name"`
	Role     string           `json:"role"`
	State    string           `json:"state"`
	Host     string           `json:"host"`
	Port     int              `json:"port"`
	Timeline cluster.Timeline `json:"timeline,omitempty"`
	Lag      any              `json:"lag,omitempty"` // Lag is a standby's lag in bytes, or "unknown".
}

type clusterDocument struct {
	Members []memberDocument `json:"members"`
	Pause   bool             `json:"pause,omitempty"` // Pause is set while automatic failover is paused.
}

func newNodeDocument(f nodeFacts, at cluster.LSN) nodeDocument {
	doc := nodeDocument{Name: f.Name, State: f.state(), Role: "replica", Timeline: f.Timeline}
	if f.primary {
		doc.Role = "primary"
	}
	switch {
	case at == 0:
	case f.primary:
		doc.XLog = &walPosition{Location: at}
	default:
		doc.XLog = &walPosition{Replayed: at}
	}
	return doc
}

func newMemberDocument(f nodeFacts) memberDocument {
	doc := memberDocument{Name: f.Name, Role: "replica", State: f.state(), Host: f.Host, Port: f.Port, Timeline: f.Timeline}
	switch {
	case f.primary:
		doc.Role = "leader"
		return doc
	case f.SyncState == "sync":
		doc.Role = "sync_standby"
	case f.SyncState == "quorum":
		doc.Role = "quorum_standby"
	}
	doc.Lag = "unknown"
	if f.lagKnown {
		doc.Lag = f.lagBytes
	}
	return doc
}

func (f nodeFacts) state() string {
	switch {
	case !f.PGUp:
		return "stopped"
	case !f.primary && f.ReplicationState == "streaming":
		return "streaming"
	}
	return "running"
}
