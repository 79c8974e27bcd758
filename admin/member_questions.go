package admin

import (
	"context"
	"encoding/json"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// MemberQuestion is what the console needs from the other members, so that its result does not depend on the member
// that a load balancer has picked. It has one field set besides Cluster. Other versions read its JSON.
type MemberQuestion struct {
	Cluster    string      `json:"Cluster"`
	View       string      `json:"View,omitempty"`
	Findings   bool        `json:"Findings,omitempty"`
	KillClient uint64      `json:"KillClient,omitempty"`
	Terminate  *lockHolder `json:"Terminate,omitempty"`
}

// lockHolder has the arguments of TERMINATE BACKEND.
type lockHolder struct {
	Node cluster.NodeID `json:"Node"`
	PID  uint32         `json:"PID"`
}

// MemberAnswer is the result of a MemberQuestion.
type MemberAnswer struct {
	Member string `json:"-"`
	Err    error  `json:"-"`

	Columns  []string        `json:"Columns,omitempty"`
	Rows     json.RawMessage `json:"Rows,omitempty"` // Rows is an array of arrays.
	Findings []memberFinding `json:"Findings,omitempty"`
	Done     bool            `json:"Done,omitempty"` // Done is set if the member has ended the client or backend.
}

// questionTimeout is how long a command or a view waits for the other members.
const questionTimeout = 10 * time.Second

// fleet returns the fleet of the process, or nil. Only the default cluster has it in Deps.Fleet.
func (d Deps) fleet() Fleet {
	if d.clusters == nil {
		return d.Fleet
	}
	return d.clusters.consoles[0].deps.Fleet
}

// askMembers returns the answers of the other members, or nil outside a fleet.
func (d Deps) askMembers(ctx context.Context, q MemberQuestion) []MemberAnswer {
	if d.fleet() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()
	q.Cluster = d.Name
	return d.fleet().Ask(ctx, q)
}

// AnswerMember answers for this member alone. The member that asks has checked the user's privileges.
func (c *Console) AnswerMember(ctx context.Context, q MemberQuestion) (a MemberAnswer, err error) {
	c = c.Cluster(q.Cluster)
	switch {
	case c == nil: // This member has no clients of that cluster.
	case q.View != "":
		var rows [][]any
		if a.Columns, rows, err = read(ctx, c.log, c.shownViews, q.View); err == nil {
			a.Rows, err = json.Marshal(rows)
		}
	case q.Findings:
		a.Findings, err = ownFindings(ctx, c.deps)
	case q.KillClient != 0:
		a.Done, err = clusterGates{c.deps}.KillClient(ctx, q.KillClient)
	case q.Terminate != nil:
		err = c.deps.Outcomes.TerminateBackend(ctx, q.Terminate.Node, q.Terminate.PID)
		a.Done = err == nil
	}
	return a, err
}

// doElsewhere asks the other members to end something, and reports whether one of them has done it.
func (d Deps) doElsewhere(ctx context.Context, q MemberQuestion) (done bool, failed memberErrors) {
	for _, a := range d.askMembers(ctx, q) {
		if a.Done {
			return true, nil
		}
		if a.Err != nil {
			failed = append(failed, memberError{a.Member, a.Err})
		}
	}
	return false, failed
}
