package concurrent

import (
	"errors"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sql"
)

// keepAliveInterval is well within the holder's idle_in_transaction_session_timeout.
const keepAliveInterval = 10 * time.Second

// exitTimeout limits the wait for a holder's backend to exit.
const exitTimeout = 2 * time.Second

// holder is one transaction of a blocker, on a connection of its own. Its goroutine waits for the locks, however long
// that takes, and then keeps the connection alive.
type holder struct {
	conn   *pool.Direct
	tables string // tables is the array of the OIDs that it locks.
	// precedesDDL is set if it had its snapshot, or its place in the queue for its lock, before the DDL began.
	precedesDDL bool

	granted chan struct{} // granted is closed once it has all that it has asked for.
	ended   chan struct{} // ended is closed when the goroutine returns, and err says why.
	err     error
}

// openHolder returns a transaction that has what the DDL waits for, or is in the queue for a lock. DDL that is sent
// later gets its own lock no earlier. It returns nil if there is nothing to wait for. See sql.LockCommands for ddlUnderWay.
func (b *blocker) openHolder(ddlUnderWay bool) (*holder, error) {
	commands, tables, err := b.holderCommands(ddlUnderWay)
	if err != nil || commands == sql.HoldNothing {
		return nil, err
	}
	conn, err := b.primary.dial()
	if err != nil {
		return nil, err
	}
	h := &holder{conn: conn, tables: tables, granted: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		h.err = nodeError(conn.Node(), h.run(commands))
		close(h.ended)
		signal(b.changed)
	}()
	if err := b.awaitGrantedOrQueued(h); err != nil {
		h.close()
		return nil, err
	}
	return h, nil
}

// holderCommands returns the SQL of a holder, and the array of the tables that it locks.
func (b *blocker) holderCommands(ddlUnderWay bool) (commands, tables string, err error) {
	if !b.locksTables() {
		return sql.HoldSnapshot, noTables, nil
	}
	commands = sql.HoldNothing
	query := sql.LockCommands(b.ddl.Table, 0, ddlUnderWay)
	if b.ddl.ReplacesIndexes { // The snapshot stops the DDL at each table, before it waits for that table's lockers.
		commands = sql.HoldSnapshot
		query = sql.LockCommands(0, b.ddl.Backend, ddlUnderWay)
	}
	rows, err := b.primary.query(query, 2)
	var oids []string
	for _, row := range rows {
		oids = append(oids, row[0])
		commands += ";" + row[1]
	}
	return commands, "{" + strings.Join(oids, ",") + "}", err
}

const noTables = "{}"

func (b *blocker) awaitGrantedOrQueued(h *holder) error {
	for deadline := time.Now().Add(queryTimeout); time.Now().Before(deadline); {
		select {
		case <-h.granted:
			return nil
		case <-h.ended:
			return h.err
		case <-time.After(4 * minPoll):
		}
		if h.tables == noTables {
			continue
		}
		w, err := b.readWaits(h)
		if err != nil || w.holderQueued {
			return err
		}
	}
	return errors.New("the primary does not answer")
}

func (h *holder) run(commands string) error {
	if _, err := h.conn.Query(time.Time{}, commands); err != nil {
		return err
	}
	close(h.granted)
	for {
		if err := h.conn.Idle(time.Now().Add(keepAliveInterval)); err != nil {
			return err
		}
		if _, err := h.conn.Query(time.Now().Add(keepAliveInterval), ""); err != nil {
			return err
		}
	}
}

func (h *holder) pid() uint32 { return h.conn.PID() }

// close ends the transaction, and waits for the goroutine. That returns when the backend has exited, which it does only
// after it has released its locks.
func (h *holder) close() {
	if !isClosed(h.granted) && !isClosed(h.ended) {
		canceled := make(chan struct{})
		h.conn.Cancel(func() { close(canceled) }) // The backend would not notice that its client has gone.
		<-canceled
	}
	h.conn.Terminate()
	select {
	case <-h.ended:
	case <-time.After(exitTimeout):
	}
	_ = h.conn.Conn.Close()
	<-h.ended
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
