package catalog

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// Confirmation decides what a session does about its unconfirmed statements. It performs no I/O.
//
// The catalog can change without this process seeing the DDL. A statement that runs when the snapshot has not been
// checked for a second is therefore unconfirmed. When its transaction has ended, and the client has its reply, the
// session has the catalog checked. If the code has changed, or was never read, the session keeps its server connection
// until the catalog has been read. The statements are then judged again, and the state query finds what they have set.
type Confirmation struct {
	Entry   *Entry
	List    *state.Unconfirmed
	Node    cluster.NodeID // Node, Primary and Residue describe the session's server connection.
	Primary bool
	Residue *pool.Residue
}

// Step is what a session does next. If it has neither Query, Retry nor Hold, the statements are confirmed.
type Step struct {
	Query string // Query is to run on the server connection, with its result going to Unconfirmed.BeginCheck.
	Retry bool   // Retry is set if the session asks again shortly.
	Hold  bool   // Hold is set if it keeps its connection, and asks again after Entry.Notify.
	// Late holds the side effects that the confirmed statements turn out to have had.
	Late sqlparse.SideEffects
}

// Next returns the next step.
func (c Confirmation) Next() Step {
	inspected, harmless := c.reportResult()
	if harmless {
		return Step{}
	}
	switch c.permit() {
	case RunCheck:
		return Step{Query: sql.CatalogFingerprint}
	case AwaitCheck:
		return Step{Retry: true}
	case AwaitRead:
		if !c.List.Notified && c.Entry.expectsQuickRead(c.Node, time.Now()) {
			return Step{Retry: true}
		}
		return c.inspectOrHold(inspected)
	}
	switch version, snapshot := c.Entry.Version(), c.Entry.Snapshot(); {
	case !c.Primary: // A session cannot stay on a standby, and the reset isolates it.
	case c.List.MayHaveRunUnknownCode(snapshot):
		return c.inspectOrHold(inspected)
	case version != c.List.Version && (!snapshot.HasUnknownCode() || snapshot.PartlyValid()):
		return Step{Late: c.List.SideEffects(snapshot)}
	}
	return Step{}
}

// DueBeforeMove reports whether a transaction block that leaves its standby must check the catalog there, and then call
// FinishMove. Its statements stay unconfirmed until it ends.
func (c Confirmation) DueBeforeMove() bool {
	after := c.List.CheckAfter
	return !after.IsZero() && c.Entry.BeginCheck(c.Node, after, time.Now(), OnlyReads) == RunCheck
}

// FinishMove passes on the result of that check.
func (c Confirmation) FinishMove() { c.reportResult() }

// inspectOrHold returns the step for a session that needs a read of the catalog, unless an inspection spares it that.
func (c Confirmation) inspectOrHold(inspected bool) Step {
	now := time.Now()
	if inspected || c.List.Notified || !c.Entry.worthInspecting(c.Node, now) {
		return Step{Hold: true}
	}
	query, key := inspectionOf(c.List.Statements())
	if harmless, known := c.Entry.inspected(key, now); known || key == "" {
		return Step{Hold: !harmless}
	}
	c.List.Inspection = key
	return Step{Query: query()}
}

// reportResult passes on the result of the last Step.Query, if there is one. harmless is set if that was an
// inspection, and has confirmed all statements.
func (c Confirmation) reportResult() (inspected, harmless bool) {
	sent, row := c.List.TakeCheck()
	if sent.IsZero() {
		return false, false
	}
	if key := c.List.Inspection; key != "" {
		c.List.Inspection = ""
		c.Entry.addInspection(key, inspection{row[1] == "true", sent})
		_, current := inspectionOf(c.List.Statements())
		return key == current, key == current && row[1] == "true"
	}
	c.Entry.Report(Check{Node: c.Node, Primary: c.Primary, Fingerprint: Fingerprint{Code: row[0], Relations: row[1]},
		Sent: sent, Took: time.Since(sent)})
	if version := c.Entry.Version(); c.Entry.Trusted(c.Node, sent) {
		c.Residue.Confirm(version)
	}
	return false, false
}

// permit asks for the check that the statements need, and keeps it in the list for as long as the session waits for it.
func (c Confirmation) permit() Permit {
	list, why := c.List, OnlyReads
	switch {
	case list.CheckAfter.IsZero():
		return SkipCheck
	case list.Changed:
		why = Changed
	case list.MayHaveRunCode(c.Entry.Snapshot()):
		why = MayRunCode
	}
	permit := c.Entry.BeginCheck(c.Node, list.CheckAfter, time.Now(), why)
	switch {
	case permit == AwaitRead && !c.Primary:
		permit = SkipCheck
	case permit == SkipCheck && list.Notified && c.Primary: // The session has gone on while it waits for a read.
		permit = AwaitRead
	}
	if permit == SkipCheck || permit == RunCheck {
		list.CheckAfter, list.Changed = time.Time{}, false
	}
	return permit
}
