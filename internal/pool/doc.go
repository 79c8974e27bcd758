// Package pool manages pgherd's server connections: its pooled connections to PostgreSQL.
//
// There is one Pool for each combination of node, database and user (Key), and Pools holds all of them.
// A Conn is one server connection. It is idle in its pool, leased to one session, or held back while a
// cancel request for it is in progress. A session gets an idle Conn immediately with TryAcquire, or
// queues with Enqueue. A released connection goes directly to the oldest Waiter of a Class, even if that
// Waiter runs on another event loop.
//
// Two kinds of limit span pools. An adaptive limit for each host admits only as many concurrent
// transactions as the host completes fastest (hostLimiter); it applies before a session asks its pool
// for a connection. The connection limits of a database or user are counted in sharedLimits. A pool
// that such a limit blocks takes over the slot of an idle connection in another pool, or of the next
// connection that is released.
//
// Each Conn tracks the session state of its backend: see Settings and Statements.
//
// Caveats: a Conn belongs to the event loop of the session that holds it. Call Release only if the last
// message on the connection was ReadyForQuery with status 'I' and no request is outstanding; otherwise
// call Discard. The methods of Pools may be called from any goroutine. The methods of Pool, Waiter and
// Conn must be called on the session's loop.
package pool
