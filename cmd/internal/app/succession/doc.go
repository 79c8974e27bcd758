// Package succession passes the sockets and clients of a running pgherd to a new process.
//
// A pgherd that is started with --takeover replaces the process that uses the same state_dir. The two
// exchange these fields of the message type over a processLink:
//
//	new process (predecessor.go)         old process (successor.go)
//	checks its files
//	Greeting ──────────────────────────▶ holds back console commands; its engines stop making decisions
//	         ◀────────────────────────── Estate, with the state_dir lock and the listening sockets
//	reads its files, builds its components
//	Reigns ────────────────────────────▶ stops accepting; releases the lock, sockets and WAL store
//	         ◀────────────────────────── Yours
//	serves clients, runs the engines
//	         ◀────────────────────────── Client, with its socket, as each client becomes idle
//	Picture (a cluster snapshot) ──────▶ for the clients that remain in the old process
//	Call ──────────────────────────────▶ for the same clients (calls.go)
//
// If the new process exits before it sends Reigns, the old process continues as before.
//
// With Yours, the old process ends its console sessions (admin/takeover.go). It still answers the HTTP and PCP requests
// that it has accepted. node_numbers.go translates what either process says about a node.
//
// A fleet member takes part in its fleet until Reigns, and shares the new process's lease from then on.
//
// The old process listens on a Unix-domain socket in its state_dir, to which only its own user and root
// may connect. A processLink carries messages in both directions, and sockets can be attached to them
// (SCM_RIGHTS). encoding/gob matches fields by name, so two
// versions are compatible as long as each field keeps its name and meaning.
//
// Sockets arrive in the order in which they were sent, and no later than the message that they belong
// to. The receiver must know from the message how many sockets to take.
package succession
