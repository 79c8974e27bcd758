package concurrent

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/sql"
)

const queryTimeout = 5 * time.Second

// parameters override the defaults of the role. The server ends a holder whose process is cut off or frozen.
var parameters = []string{"application_name", "pgherd standby reads", "search_path", "pg_catalog", "client_encoding", "UTF8",
	"statement_timeout", "0", "lock_timeout", "0", "idle_in_transaction_session_timeout", "30s", "row_security", "on",
	pool.DefaultIsolation, "read committed"}

// connections asks the nodes for a blocker. It uses the clients' accounts, because the monitor role may have no access
// to the database.
type connections struct {
	pools   *pool.Pools
	primary cluster.NodeID
	author  pool.Key // author is the account of the DDL, or zero. It is preferred, because it can name the DDL's tables.
	reader  pool.Key
	open    map[cluster.NodeID]*pool.Direct
}

func (c *connections) dialPrimary() (*pool.Direct, error) {
	if c.primary == cluster.NoNode {
		return nil, errors.New("there is no primary")
	}
	conn, err := c.dial(c.primary, cmp.Or(c.author, c.reader))
	if err != nil && c.author != (pool.Key{}) { // The author's role may be limited to one connection.
		c.author = pool.Key{}
		return c.dial(c.primary, c.reader)
	}
	return conn, err
}

func (c *connections) dial(node cluster.NodeID, account pool.Key) (*pool.Direct, error) {
	account.Node = node
	conn, err := c.pools.DialDirect(account, parameters...)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Query(time.Now().Add(queryTimeout), sql.NoIdleTimeouts); err != nil {
		logOut(conn)
		return nil, nodeError(node, err)
	}
	return conn, nil
}

func (c *connections) queryPrimary(query string, columns int) ([][]string, error) {
	return c.query(c.primary, c.dialPrimary, query, columns)
}

// queryStandby asks the node of a read.
func (c *connections) queryStandby(read pool.Key, query string, columns int) ([][]string, error) {
	return c.query(read.Node, func() (*pool.Direct, error) { return c.dial(read.Node, read) }, query, columns)
}

// query returns rows that have the given number of columns. It connects to the node if necessary.
func (c *connections) query(node cluster.NodeID, dial func() (*pool.Direct, error), query string, columns int) ([][]string, error) {
	if c.open[node] == nil {
		conn, err := dial()
		if err != nil {
			return nil, err
		}
		if c.open == nil {
			c.open = map[cluster.NodeID]*pool.Direct{}
		}
		c.open[node] = conn
	}
	rows, err := c.open[node].Query(time.Now().Add(queryTimeout), query)
	if slices.ContainsFunc(rows, func(row []string) bool { return len(row) != columns }) {
		err = errors.New("unexpected number of columns")
	}
	if err != nil {
		logOut(c.open[node])
		delete(c.open, node)
		return nil, nodeError(node, err)
	}
	return rows, nil
}

func (c *connections) close() {
	for _, conn := range c.open {
		logOut(conn)
	}
}

func logOut(conn *pool.Direct) {
	_ = conn.Conn.SetWriteDeadline(time.Now().Add(queryTimeout)) // If that fails, so does the write.
	conn.LogOut()
}

func nodeError(node cluster.NodeID, err error) error { return fmt.Errorf("node %d: %w", node, err) }

func onlyRow(rows [][]string, err error) ([]string, error) {
	if len(rows) != 1 {
		return nil, cmp.Or(err, fmt.Errorf("a query returned %d rows instead of one", len(rows)))
	}
	return rows[0], nil
}

// waits is the result of sql.Waits.
type waits struct {
	ddlWaits, otherWaits bool
	blocksOthers         bool
	holderQueued         bool
	ddlQueued            bool
}

// readWaits asks the primary who waits for a holder. It fails if that has ended.
func (b *blocker) readWaits(h *holder) (waits, error) {
	if isClosed(h.ended) {
		return waits{}, h.err
	}
	row, err := onlyRow(b.nodes.queryPrimary(sql.Waits(h.pid(), b.ddl.Backend), 5))
	if err != nil {
		return waits{}, err
	}
	return waits{ddlWaits: row[0] == "t", otherWaits: row[1] == "t", blocksOthers: row[2] == "t",
		holderQueued: row[3] == "t", ddlQueued: row[4] == "t"}, nil
}

// readBackends asks a standby about each of its reads.
func (b *blocker) readBackends(reads []Read) ([]backend, error) {
	rows, err := b.nodes.queryStandby(reads[0].Key, sql.Holders(b.holder.tables), 4)
	byPID := map[string][]string{}
	for _, row := range rows {
		byPID[row[0]] = row
	}
	backends := make([]backend, len(reads))
	for i, r := range reads {
		if row := byPID[strconv.FormatUint(uint64(r.PID), 10)]; row != nil {
			backends[i] = backend{listed: true, hasSnapshot: row[1] == "t", locksTable: row[2] == "t",
				lockWait: b.waited(wait{r.Key.Node, r.PID}, row[3] == "t")}
		}
	}
	return backends, err
}
