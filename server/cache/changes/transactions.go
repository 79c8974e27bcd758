package changes

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// snapshot is a snapshot of the primary. Its transaction IDs have 32 bits, as in the WAL.
type snapshot struct {
	xmax    uint32   // xmax is the first ID that counts as running without being listed.
	running []uint32 // running lists the running transactions before xmax.
}

// parseSnapshot parses the text form of pg_snapshot, which is xmin:xmax:xip,xip.
func parseSnapshot(text string) (snapshot, error) {
	var ids []uint32
	for _, field := range strings.FieldsFunc(text, func(r rune) bool { return r == ':' || r == ',' }) {
		id, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return snapshot{}, fmt.Errorf("invalid snapshot %q", text)
		}
		ids = append(ids, uint32(id))
	}
	if len(ids) < 2 {
		return snapshot{}, fmt.Errorf("invalid snapshot %q", text)
	}
	return snapshot{xmax: ids[1], running: ids[2:]}, nil
}

// hasEnded reports whether a top-level transaction had ended when the snapshot was taken. IDs wrap
// around.
func (s snapshot) hasEnded(xid uint32) bool {
	return int32(xid-s.xmax) < 0 && !slices.Contains(s.running, xid)
}

// transaction identifies a transaction by either its ID or its virtual ID.
type transaction struct {
	xid     uint32
	virtual string
}

// activity is what a transaction is doing.
type activity int

const (
	ended    activity = iota // ended is the activity of a transaction that is not listed.
	busy                     // busy means that the backend may be in the middle of a commit.
	waiting                  // waiting means that the backend is not in the middle of a commit.
	prepared                 // prepared means that any backend may be committing the transaction.
)

// openTransactions lists the primary's transactions that have not released their locks. A transaction
// that has an ID is listed under both its IDs.
type openTransactions map[transaction]activity

func (o openTransactions) holdsLock(xid uint32) bool { return o[transaction{xid: xid}] != ended }

func (o openTransactions) mayBeCommitting(t transaction) bool { return o[t] == busy }

// suspects returns the transactions that may be in the middle of a commit. COMMIT PREPARED runs in a
// transaction that has only a virtual ID, so those count if there is a prepared transaction.
func (o openTransactions) suspects() map[transaction]bool {
	anyPrepared := false
	for _, a := range o {
		anyPrepared = anyPrepared || a == prepared
	}
	found := map[transaction]bool{}
	for t := range o {
		if o.mayBeCommitting(t) && (t.xid != 0 || anyPrepared) {
			found[t] = true
		}
	}
	return found
}
