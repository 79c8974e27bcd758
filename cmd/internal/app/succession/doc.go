// Package succession passes the sockets and clients of a running pgherd to a new process.
//
// A pgherd that is started with --takeover replaces the process that uses the same state_dir. The two
// exchange these fields of the message type over a takeover.Link:
//
//	new process (predecessor.go)         old process (successor.go)
//	checks its files
//	Greeting ──────────────────────────▶ its engines stop making decisions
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
package succession
