package node

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// KeptConn is a connection that stays open between uses, and leads to the same server as the health
// check. An address does not identify a server: a node may restart, and its host name may come to mean
// another host while the old server still answers.
//
// The zero value is closed. One goroutine at a time may use a KeptConn, and should close it after an
// error.
type KeptConn struct {
	Conn    *pgx.Conn           // Conn is nil while the connection is closed.
	Started cluster.ServerStart // Started identifies the server of Conn.
	moves   uint32              // moves is the node's Moves when Conn was opened.
}

// Open keeps the connection if it is still good for n, and otherwise opens a new one, which it reports.
// It returns cluster.ErrOtherServer if the new connection reaches another server than the health check.
func (k *KeptConn) Open(ctx context.Context, n *cluster.NodeState, login cluster.Credentials, p Purpose) (isNew bool, err error) {
	if k.Conn != nil && !k.IsStale(n) {
		return false, nil
	}
	k.Close()
	conn, err := Connect(ctx, n.Node, login, p)
	if err != nil {
		return false, err
	}
	var started cluster.ServerStart
	err = conn.QueryRow(ctx, sql.StartMicroseconds).Scan(&started)
	if err == nil && started.Differs(n.Started) {
		err = cluster.ErrOtherServer
	}
	if err != nil {
		Close(conn)
		return false, err
	}
	*k = KeptConn{Conn: conn, Started: started, moves: n.Moves}
	return true, nil
}

// IsStale reports whether the node has restarted or moved since the connection was opened.
func (k *KeptConn) IsStale(n *cluster.NodeState) bool {
	return k.Started.Differs(n.Started) || k.moves != n.Moves
}

// Close closes the connection, if it is open.
func (k *KeptConn) Close() {
	if k.Conn != nil {
		Close(k.Conn)
		k.Conn = nil
	}
}
