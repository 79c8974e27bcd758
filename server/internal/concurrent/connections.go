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

// connections has a blocker's connections for queries. They use the clients' accounts, because the monitor role may have
// no access to the database.
type connections struct {
	pools *pool.Pools
	open  map[cluster.NodeID]*pool.Direct
}

// primaryLink is how a blocker reaches the primary.
type primaryLink struct {
	connections
	node   cluster.NodeID
	author pool.Key // author is the account of the DDL, or zero. It is preferred, because it can name the DDL's tables.
	reader pool.Key
}

func (p *primaryLink) dial() (*pool.Direct, error) {
	if p.node == cluster.NoNode {
		return nil, errors.New("there is no primary")
	}
	conn, err := p.dialAs(p.node, cmp.Or(p.author, p.reader))
	if err != nil && p.author != (pool.Key{}) { // The author's role may be limited to one connection.
		p.author = pool.Key{}
		return p.dialAs(p.node, p.reader)
	}
	return conn, err
}

func (p *primaryLink) query(query string, columns int) ([][]string, error) {
	return p.queryOn(p.node, p.dial, query, columns)
}

func (c *connections) dialAs(node cluster.NodeID, account pool.Key) (*pool.Direct, error) {
	account.Node = node
	conn, err := c.pools.DialDirect(account, parameters...)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Query(time.Now().Add(queryTimeout), sql.NoIdleTimeouts); err != nil {
		conn.LogOut()
		return nil, nodeError(node, err)
	}
	return conn, nil
}

// queryStandby asks the node of a read. That may hang, so the replies of other standbys get their evidence meanwhile.
func (b *blocker) queryStandby(read pool.Key, query string, columns int) (rows [][]string, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		dial := func() (*pool.Direct, error) { return b.standbys.dialAs(read.Node, read) }
		rows, err = b.standbys.queryOn(read.Node, dial, query, columns)
	}()
	for {
		select {
		case <-done:
			return rows, err
		case <-b.wanted:
		}
		if b.answer() != nil { // The blocker fails when it tries that again.
			<-done
			signal(b.wanted)
			return rows, err
		}
	}
}

// queryOn returns rows that have the given number of columns. It connects to the node if necessary.
func (c *connections) queryOn(node cluster.NodeID, dial func() (*pool.Direct, error), query string, columns int) ([][]string, error) {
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
		c.open[node].LogOut()
		delete(c.open, node)
		return nil, nodeError(node, err)
	}
	return rows, nil
}

func (c *connections) close() {
	for _, conn := range c.open {
		conn.LogOut()
	}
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
	row, err := onlyRow(b.primary.query(sql.Waits(h.pid(), b.ddl.Backend), 5))
	if err != nil {
		return waits{}, err
	}
	return waits{ddlWaits: row[0] == "t", otherWaits: row[1] == "t", blocksOthers: row[2] == "t",
		holderQueued: row[3] == "t", ddlQueued: row[4] == "t"}, nil
}

// hasStoppedDDL reports whether the DDL waits for the holder.
func (b *blocker) hasStoppedDDL() (bool, error) {
	rows, err := b.primary.query(sql.Blocks(b.holder.pid(), b.ddl.Backend), 1)
	return len(rows) > 0, err
}

// readBackends asks a standby about each of its reads. tables is an array of OIDs.
func (b *blocker) readBackends(reads []Read, tables string) ([]backend, error) {
	rows, err := b.queryStandby(reads[0].Key, sql.Holders(tables), 4)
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
