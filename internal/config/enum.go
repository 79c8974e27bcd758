package config

import (
	"slices"
	"strings"
)

// enum is implemented by enumerated settings. Choices returns the names of the values, in numeric
// order. Unless setDefaults sets another value, the zero value is the default.
type enum interface {
	Choices() []string
}

// Consistency is how fresh a read must be.
type Consistency int8

const (
	ConsistencySession      Consistency = iota // A read sees the session's own writes.
	ConsistencyGlobal                          // A read sees the acknowledged writes of all clients.
	ConsistencyEventual                        // A read may run on any standby within the delay limit.
	ConsistencyLinearizable                    // A read also sees whatever an earlier read has seen.
)

func (Consistency) Choices() []string {
	return []string{"session", "global", "eventual", "linearizable"}
}

// SpansSessions reports whether each read must see the writes of other sessions.
func (c Consistency) SpansSessions() bool {
	return c == ConsistencyGlobal || c == ConsistencyLinearizable
}

// String returns the value as it is written in the file.
func (c Consistency) String() string { return c.Choices()[c] }

// ParseConsistency parses the name of a consistency level, ignoring case.
func ParseConsistency(word string) (c Consistency, ok bool) {
	i := slices.Index(c.Choices(), strings.ToLower(strings.TrimSpace(word)))
	return Consistency(max(i, 0)), i >= 0
}

// PoolMode determines when a server connection returns to its pool (PgBouncer's pool_mode).
type PoolMode int

const (
	PoolTransaction PoolMode = iota // The connection returns at the end of each transaction.
	PoolSession                     // The connection returns when the client disconnects.
	PoolStatement                   // The connection returns after each statement. Transaction blocks are rejected.
)

func (PoolMode) Choices() []string { return []string{"transaction", "session", "statement"} }

// String returns the value as it is written in the file.
func (m PoolMode) String() string { return m.Choices()[m] }

// LossResponse determines how a client learns that its transaction was lost or is in doubt.
type LossResponse int

const (
	LossError      LossResponse = iota // The client gets an error and stays connected.
	LossDisconnect                     // The error is FATAL.
)

func (LossResponse) Choices() []string { return []string{"error", "disconnect"} }

// String returns the value as it is written in the file.
func (r LossResponse) String() string { return r.Choices()[r] }

// AuthType is the method by which clients authenticate (PgBouncer's auth_type).
type AuthType int

const (
	AuthScramSHA256 AuthType = iota // Clients use SCRAM-SHA-256 (RFC 7677).
	AuthTrust                       // Clients are not authenticated.
	AuthReject                      // All clients are rejected.
	AuthPassword                    // Clients send a clear-text password.
	AuthMD5                         // Clients use MD5, or SCRAM if the user has a SCRAM secret.
	AuthCert                        // The name in a verified certificate identifies the user.
	AuthPeer                        // The operating system identifies the user, on Unix-domain sockets.
	AuthHBA                         // The matching line of auth.hba_file selects the method.
	AuthPassthrough                 // Clients send a clear-text password, which a login to a node verifies.
)

func (AuthType) Choices() []string {
	return []string{"scram-sha-256", "trust", "reject", "password", "md5", "cert", "peer", "hba", "passthrough"}
}

// String returns the value as it is written in the file.
func (t AuthType) String() string { return t.Choices()[t] }

// Access is how pgherd runs commands on a node's host.
type Access int

const (
	AccessNone  Access = iota // pgherd cannot run commands there.
	AccessLocal               // The node runs on the same host as pgherd.
	AccessSSH                 // pgherd uses the system's ssh, configured by the node's ssh section.
	AccessSQL                 // pgherd calls the functions of the pgherd_recovery or pgpool_recovery extension.
)

func (Access) Choices() []string { return []string{"none", "local", "ssh", "sql"} }

// String returns the value as it is written in the file.
func (a Access) String() string { return a.Choices()[a] }

// Flag controls how automatic failover treats a node (Pgpool-II's backend_flag).
type Flag int

const (
	AllowToFailover Flag = iota
	DisallowToFailover
	AlwaysPrimary
)

func (Flag) Choices() []string {
	return []string{"ALLOW_TO_FAILOVER", "DISALLOW_TO_FAILOVER", "ALWAYS_PRIMARY"}
}

// String returns the value as it is written in the file.
func (f Flag) String() string { return f.Choices()[f] }

// IOMethod is how the event loops wait for their sockets. It is named after PostgreSQL's io_method.
type IOMethod int

const (
	// IOAuto uses io_uring if the kernel allows it, unless a trial at startup finds epoll cheaper.
	IOAuto IOMethod = iota
	IOURing
	IOEpoll
)

func (IOMethod) Choices() []string { return []string{"auto", "io_uring", "epoll"} }

// String returns the value as it is written in the file.
func (m IOMethod) String() string { return m.Choices()[m] }

// LogLevel is the least severe level that is logged. The level names are those of hclog.
type LogLevel int

const (
	LogInfo LogLevel = iota
	LogTrace
	LogDebug
	LogWarn
	LogError
)

func (LogLevel) Choices() []string { return []string{"info", "trace", "debug", "warn", "error"} }

// String returns the value as it is written in the file, which hclog.LevelFromString accepts.
func (l LogLevel) String() string { return l.Choices()[l] }

// LogFormat is the format of log lines.
type LogFormat int

const (
	LogText LogFormat = iota
	LogJSON
)

func (LogFormat) Choices() []string { return []string{"text", "json"} }

// String returns the value as it is written in the file.
func (f LogFormat) String() string { return f.Choices()[f] }
