// Package takeover connects a running pgherd with the new process that replaces it.
//
// The old process listens on a Unix-domain socket in its state_dir, to which only its own user and root
// may connect. A Link carries messages in both directions, and sockets can be attached to them
// (SCM_RIGHTS). The caller defines the message types. encoding/gob matches fields by name, so two
// versions are compatible as long as each field keeps its name and meaning.
//
// Sockets arrive in the order in which they were sent, and no later than the message that they belong
// to. The receiver must know from the message how many sockets to take.
package takeover
