package report

import (
	"net/netip"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// ClientState is the state of a client. The names follow PgBouncer.
type ClientState int

const (
	ClientLogin ClientState = iota // ClientLogin means that the client has not logged in yet.
	// ClientIdle means that the client is between requests and holds no server connection.
	ClientIdle
	ClientActive  // ClientActive means that the client holds a server connection.
	ClientWaiting // ClientWaiting means that the client is queued for a server connection.
)

func (s ClientState) String() string { return [...]string{"login", "idle", "active", "waiting"}[s] }

// Client describes an application's connection to pgherd.
type Client struct {
	ID              uint64 // ID is unique while pgherd runs.
	Database, User  string
	Replication     string // Replication is "physical" or "logical", or "" for an ordinary client.
	State           ClientState
	Transaction     bool // Transaction is set while a transaction block is open.
	Host            string
	Port            int    // Port is 0 for a Unix-domain socket.
	LocalHost       string // LocalHost and LocalPort are pgherd's end of the connection.
	LocalPort       int
	Connected       time.Time
	Request         time.Time // Request is the start of the client's last request. It is zero before the first.
	Waited          time.Duration
	Server          uint64 // Server is the ID of the server connection that the client holds, or 0.
	TLS             string // TLS has the protocol version and cipher. It is "" without encryption.
	ApplicationName string
	Prepared        int    // Prepared counts the client's named prepared statements.
	Node            int    // Node is the node of the client's server connection, or -1.
	Pin             string // Pin is the reason why the client keeps its server connection between statements, or "".
	Consistency     string // Consistency is the consistency level of the client's reads.
	Token           string // Token is the LSN that the client's reads must see, or "".
	TokenPending    bool   // TokenPending is set if the client needs a newer token that is not known yet.

	Activity  string // Activity is the client's state in the words of pg_stat_activity, or "" during the login.
	Statement string // Statement is the running statement or the last one of the transaction, without constants.
	PID       uint32 // PID is the process ID of the client's backend, or 0.
	// WaitType and WaitEvent are what the backend waits for, and BlockedBy is its pg_blocking_pids. They are
	// known only while a statement is slow on its node.
	WaitType, WaitEvent string
	BlockedBy           []uint32
}

// Executing is the Activity of a client that waits for the answer to a request.
const Executing = "active"

// Outcomes is the judgment of what happens to a cluster's clients.
type Outcomes struct {
	Incidents []Incident
	Refusals  []Finding // Refusals lists the standbys that refuse the logins of applications.
}

// Incident is a problem that clients experience at present.
type Incident struct {
	Subject, Problem, Hint string
	Command                string // Command is the console command that ends the incident, or "".
	Outage                 bool   // Outage is set if no client can work, or none can write.
	Advice                 bool   // Advice is set if what happens may be intended, so that it does not change the verdict.
}

// ServerState is the state of a server connection.
type ServerState int

const (
	ServerIdle ServerState = iota
	ServerActive
	// ServerHeld means that the connection is withheld from clients while a cancel request for it is in
	// flight.
	ServerHeld
)

func (s ServerState) String() string { return [...]string{"idle", "active", "being_canceled"}[s] }

// Server describes a server connection to a node.
type Server struct {
	ID             uint64 // ID is unique while pgherd runs.
	Node           int
	Database, User string
	State          ServerState
	PID            uint32 // PID is the process ID of the backend.
	// LocalHost and LocalPort are pgherd's end of the connection. LocalHost is "" for a Unix-domain
	// socket.
	LocalHost       string
	LocalPort       int
	Connected       time.Time
	Request         time.Time // Request is the start of the client's request. It is set only for an active connection.
	Client          uint64    // Client is the ID of the client that holds the connection, or 0.
	TLS             string
	ApplicationName string
	Prepared        int    // Prepared counts the statements that are prepared on the connection.
	Leases          uint64 // Leases counts how often the connection was assigned to a client.
	CloseNeeded     bool   // CloseNeeded means that the connection will be closed when it is released.
}

// HostPort splits an address into host and port. It returns "" and 0 for an invalid address.
func HostPort(address netip.AddrPort) (host string, port int) {
	if !address.IsValid() {
		return "", 0
	}
	return address.Addr().String(), int(address.Port())
}

// Route counts the statements that were sent to one node for one reason.
type Route struct {
	Node   int
	Reason string
	Count  uint64
}

// Retries counts the statements that have failed on one node for one reason, and that pgherd could have sent again.
type Retries struct {
	Node             int
	Reason           string
	Retried, GivenUp uint64
}

// NodeStats counts the statements sent to a node and the errors that it returned. The classes are those
// of Pgpool-II's SHOW POOL_BACKEND_STATS.
type NodeStats struct {
	Selects, Inserts, Updates, Deletes, DDL, Others uint64
	Panics, Fatals, Errors                          uint64
}

// Add adds the counters of o to s.
func (s *NodeStats) Add(o NodeStats) {
	s.Selects += o.Selects
	s.Inserts += o.Inserts
	s.Updates += o.Updates
	s.Deletes += o.Deletes
	s.DDL += o.DDL
	s.Others += o.Others
	s.Panics += o.Panics
	s.Fatals += o.Fatals
	s.Errors += o.Errors
}

// Health has the statistics of a node's health checks since pgherd started. A check and its retries
// count as one check.
type Health struct {
	Total, Success, Fail, Retries uint64
	MaxRetries                    uint64        // MaxRetries is the highest number of retries in one check.
	Longest, Shortest, Sum        time.Duration // Longest, Shortest and Sum are durations of whole checks.
	Last, LastSuccess, LastFail   time.Time     // Last, LastSuccess and LastFail are zero if there was no such check.
}

// Gate holds the restrictions that an administrator has placed on a database.
type Gate struct {
	Paused    bool // Paused means that clients are not assigned server connections.
	Disabled  bool // Disabled means that new clients are refused.
	Suspended bool // Suspended means that pgherd does not read from the clients.
}

// Pool counts the server connections of one node, database and user.
type Pool struct {
	Node           int
	Database, User string
	Idle, Active   int
	Held, Dialing  int
	Waiting        int           // Waiting counts the queued clients.
	Longest        time.Duration // Longest is how long the first queued client has waited, in whole seconds.
	// Size is the number of connections that may be active without the reserve. It includes the extra
	// connections for pinned sessions and for LISTEN.
	Size int
}

// Saturation returns the fraction of the pool that is in use, from 0 to 1.
func (p Pool) Saturation() float64 {
	if p.Size <= 0 {
		return 0
	}
	return min(1, float64(p.Active)/float64(p.Size))
}

// Counts has the counters of a database since pgherd started.
type Counts struct {
	Assignments   uint64 // Assignments counts how often a client was given a server connection.
	Transactions  uint64
	Queries       uint64
	Received      uint64 // Received and Sent count the bytes from and to clients.
	Sent          uint64
	InTransaction time.Duration // InTransaction is the time for which clients held server connections.
	InQuery       time.Duration // InQuery is the time from each request to the end of its response.
	Waiting       time.Duration // Waiting is the time for which clients waited for server connections.
	ClientParses  uint64        // ClientParses counts the Parse messages received from clients.
	ServerParses  uint64        // ServerParses counts the Parse messages sent to nodes.
	Binds         uint64
}

// Add adds the counters of o to c.
func (c *Counts) Add(o Counts) {
	c.Assignments += o.Assignments
	c.Transactions += o.Transactions
	c.Queries += o.Queries
	c.Received += o.Received
	c.Sent += o.Sent
	c.InTransaction += o.InTransaction
	c.InQuery += o.InQuery
	c.Waiting += o.Waiting
	c.ClientParses += o.ClientParses
	c.ServerParses += o.ServerParses
	c.Binds += o.Binds
}

// Since returns the increase of the counters since the earlier values o.
func (c Counts) Since(o Counts) Counts {
	return Counts{c.Assignments - o.Assignments, c.Transactions - o.Transactions, c.Queries - o.Queries,
		c.Received - o.Received, c.Sent - o.Sent, c.InTransaction - o.InTransaction, c.InQuery - o.InQuery,
		c.Waiting - o.Waiting, c.ClientParses - o.ClientParses, c.ServerParses - o.ServerParses, c.Binds - o.Binds}
}

// Traffic has the counters of one database.
type Traffic struct {
	Database string // Database is "" for the sum of the databases that pgherd has forgotten.
	Total    Counts
	Period   Counts        // Period has the increase during the last complete period.
	Length   time.Duration // Length is the length of that period. It is 0 until the first period has ended.
}

// Port is an address that pgherd is configured to listen on.
type Port struct {
	Key     string // Key is the configuration key, such as http.listen.
	Address string
	Problem error // Problem is nil while clients can connect.
}

// Cache is the state of the result cache.
type Cache struct {
	Size, Used int64 // Size is 0 if only routing by table is on.
	Entries    int
	// Problem says why the changes of tables are not known at the moment, or is "".
	Problem string
	// Hits and Misses count the executions of the statements that can be cached.
	Hits, Misses uint64
	Saved        time.Duration // Saved is how long the nodes took when they gave the answers of the hits.
	// Verified counts the comparisons of cache.verify, and Differences those that failed.
	Verified, Differences uint64
}

// UnreadableCatalog names a database whose catalog pgherd could not read.
type UnreadableCatalog struct {
	Database string
	Error    string
}

// CertificateWarning is a certificate file that pgherd has refused, or a certificate in use that expires
// soon.
type CertificateWarning struct {
	Section    string // Section is the section of the configuration that names the file.
	Text, Hint string
	Urgent     bool // Urgent is false while a routine renewal may still be pending.
	Expired    bool
}

// Sender describes a replication stream from pgherd's WAL store to one client, like a row of
// pg_stat_replication.
type Sender struct {
	PID             int
	User            string
	ApplicationName string
	Address         string
	Port            int
	Started         time.Time
	State           string // State is "startup", "catchup" or "streaming".
	Slot            string

	Sent, Written, Flushed, Replayed cluster.LSN // Sent, Written, Flushed and Replayed are 0 if unknown.
	WriteLag, FlushLag, ReplayLag    time.Duration
	Replied                          time.Time // Replied is the time of the last reply, by the client's clock.
}

// ClientIDRange is the distance between the numbers at which the members of a fleet may begin their client IDs.
const ClientIDRange = 1_000_000_000

// HaveFailed is part of every Incident that quotes an error that a client has got. The console recognizes such
// incidents by it, also those from members of earlier releases, and shows the message only to administrators.
const HaveFailed = "have failed in the last"
