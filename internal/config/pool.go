package config

import "time"

// Pool configures the pools of server connections. There is one pool for each combination of user,
// database and node. A limit or timeout of 0 is disabled. Names and defaults follow PgBouncer.
type Pool struct {
	Mode PoolMode `yaml:"mode" pgbouncer:"pool_mode"`
	Size int      `yaml:"size" pgbouncer:"default_pool_size"` // Size is the maximum number of server connections in a pool.
	// MinSize is the number of server connections kept open in a pool that is in use.
	MinSize int `yaml:"min_size" pgbouncer:"min_pool_size"`
	// ReserveSize is the number of extra server connections allowed once a client has waited for
	// ReserveTimeout.
	ReserveSize    int           `yaml:"reserve_size" pgbouncer:"reserve_pool_size"`
	ReserveTimeout time.Duration `yaml:"reserve_timeout" pgbouncer:"reserve_pool_timeout"` // ReserveTimeout is positive.
	// Adaptive limits concurrent transactions to the number at which they finish soonest.
	Adaptive bool `yaml:"adaptive"`
	// MaxPinned is the number of pinned server connections that do not count toward Size; -1 means the
	// value of Size.
	MaxPinned int `yaml:"max_pinned"`

	// MaxClients limits the clients of all pools together.
	MaxClients int `yaml:"max_clients" pgbouncer:"max_client_conn" pgpool:"num_init_children"`
	// MaxDBConnections limits the server connections to one database on one node.
	MaxDBConnections int `yaml:"max_db_connections" pgbouncer:"="`
	// MaxDBClientConnections limits the clients of one database.
	MaxDBClientConnections int `yaml:"max_db_client_connections" pgbouncer:"="`
	// MaxUserConnections limits the server connections of one user on one node.
	MaxUserConnections int `yaml:"max_user_connections" pgbouncer:"="`
	// MaxUserClientConnections limits the clients of one user.
	MaxUserClientConnections int `yaml:"max_user_client_connections" pgbouncer:"="`

	QueryWaitTimeout time.Duration `yaml:"query_wait_timeout" pgbouncer:"="`
	// QueryWaitNotify is how long a client waits before it receives a notice.
	QueryWaitNotify        time.Duration `yaml:"query_wait_notify" pgbouncer:"="`
	QueryTimeout           time.Duration `yaml:"query_timeout" pgbouncer:"="`
	TransactionTimeout     time.Duration `yaml:"transaction_timeout" pgbouncer:"="`
	IdleTransactionTimeout time.Duration `yaml:"idle_transaction_timeout" pgbouncer:"="`
	ClientIdleTimeout      time.Duration `yaml:"client_idle_timeout" pgbouncer:"=" pgpool:"client_idle_limit"`
	// ClientLoginTimeout is positive.
	ClientLoginTimeout time.Duration `yaml:"client_login_timeout" pgbouncer:"=" pgpool:"authentication_timeout"`
	// SuspendTimeout is how long SUSPEND waits for clients.
	SuspendTimeout time.Duration `yaml:"suspend_timeout" pgbouncer:"="`

	OnLostTransaction LossResponse `yaml:"on_lost_transaction"`

	// ServerResetQuery resets a server connection for the next session. If it is "", the connection is
	// closed instead.
	ServerResetQuery string `yaml:"server_reset_query" pgbouncer:"=" pgpool:"reset_query_list"`
	// ServerResetQueryAlways also runs ServerResetQuery after each transaction.
	ServerResetQueryAlways bool `yaml:"server_reset_query_always" pgbouncer:"="`

	// AddHost appends the client's address to its application_name.
	AddHost bool `yaml:"application_name_add_host" pgbouncer:"="`

	// ServerCheckQuery tests a server connection that was idle; "" disables the test.
	ServerCheckQuery string `yaml:"server_check_query" pgbouncer:"="`
	// ServerCheckDelay is how long a server connection may be idle without being tested.
	ServerCheckDelay time.Duration `yaml:"server_check_delay" pgbouncer:"="`

	ServerLifetime    time.Duration `yaml:"server_lifetime" pgbouncer:"=" pgpool:"child_life_time"`
	ServerIdleTimeout time.Duration `yaml:"server_idle_timeout" pgbouncer:"=" pgpool:"connection_life_time"`
	// ServerConnectTimeout is positive.
	ServerConnectTimeout  time.Duration `yaml:"server_connect_timeout" pgbouncer:"=" pgpool:"connect_timeout/ms"`
	ServerLoginRetry      time.Duration `yaml:"server_login_retry" pgbouncer:"="`
	MaxPreparedStatements int           `yaml:"max_prepared_statements" pgbouncer:"="`
	// MaxPreparedSize limits the memory used by one client's prepared statements; 0 means no limit.
	MaxPreparedSize Size `yaml:"max_prepared_statements_size"`
	// ReuseUnnamedStatements is how long the parse of an unnamed statement may be reused; 0 parses it
	// each time.
	ReuseUnnamedStatements time.Duration `yaml:"reuse_unnamed_statements"`
	// ReuseKeyLookups is like ReuseUnnamedStatements, for queries that find one row by a unique key.
	ReuseKeyLookups time.Duration `yaml:"reuse_key_lookups"`
	// ReuseSimpleQueries is like ReuseUnnamedStatements, for simple queries.
	ReuseSimpleQueries time.Duration `yaml:"reuse_simple_queries"`
}

// EmptyQuery is PgBouncer's notation for a query without a statement. An empty string cannot express
// this, because it means that no query is sent.
const EmptyQuery = "<empty>"

// CheckQuery returns the SQL of server_check_query, or "" if the check is disabled.
func (p Pool) CheckQuery() string {
	if p.ServerCheckQuery == EmptyQuery {
		return ";"
	}
	return p.ServerCheckQuery
}

// Override holds the settings that both a database and a user can override. A nil field inherits the
// more general setting. MaxConnections and MaxClientConnections limit the database or the user whose
// section contains them.
type Override struct {
	PoolMode             *PoolMode      `yaml:"pool_mode" pgbouncer:"="`
	Size                 *int           `yaml:"size" pgbouncer:"pool_size"`
	MinSize              *int           `yaml:"min_size" pgbouncer:"min_pool_size"`
	ReserveSize          *int           `yaml:"reserve_size" pgbouncer:"reserve_pool reserve_pool_size"`
	MaxConnections       *int           `yaml:"max_connections" pgbouncer:"max_db_connections max_user_connections"`
	MaxClientConnections *int           `yaml:"max_client_connections" pgbouncer:"max_db_client_connections max_user_client_connections"`
	QueryWaitTimeout     *time.Duration `yaml:"query_wait_timeout" pgbouncer:"="`
	Consistency          *Consistency   `yaml:"consistency"`
	OnLostTransaction    *LossResponse  `yaml:"on_lost_transaction"`
}

// Database holds the settings of one database (PgBouncer's [databases]). A nil field inherits the value
// of the pool section.
type Database struct {
	// Cluster names the entry of clusters that has the database; "" means the default cluster.
	Cluster string `yaml:"cluster"`
	// DBName is the database's name on the nodes; "" means the name that the client requests.
	DBName string `yaml:"dbname"`
	// User logs in to the nodes on behalf of every client; "" means the client's own user.
	User     string `yaml:"user"`
	Password Secret `yaml:"password"` // Password is the password of User. If it is empty, the users file provides it.
	// PasswordFile, an absolute path, or PasswordCommand replaces Password unless it is "".
	PasswordFile    string `yaml:"password_file"`
	PasswordCommand string `yaml:"password_command" is:"command"`

	// AuthUser, AuthQuery and AuthDBName replace auth.query_user, auth.query and auth.database for the
	// clients of this database, unless they are "".
	AuthUser   string `yaml:"auth_user"`
	AuthQuery  string `yaml:"auth_query"`
	AuthDBName string `yaml:"auth_dbname"`

	Override
	ServerLifetime *time.Duration `yaml:"server_lifetime" pgbouncer:"="`

	// ConnectQuery is SQL that each new server connection executes first.
	ConnectQuery    string `yaml:"connect_query" is:"private"`
	ClientEncoding  string `yaml:"client_encoding"`
	DateStyle       string `yaml:"datestyle"`
	TimeZone        string `yaml:"timezone"`
	ApplicationName string `yaml:"application_name"`
}

// User holds the settings of one user (PgBouncer's [users]). A nil field inherits the value of the
// database's section, or else of the pool section.
type User struct {
	Override

	QueryTimeout           *time.Duration `yaml:"query_timeout" pgbouncer:"="`
	TransactionTimeout     *time.Duration `yaml:"transaction_timeout" pgbouncer:"="`
	IdleTransactionTimeout *time.Duration `yaml:"idle_transaction_timeout" pgbouncer:"="`
	ClientIdleTimeout      *time.Duration `yaml:"client_idle_timeout" pgbouncer:"="`
}

// TCP configures the sockets to clients and nodes (PgBouncer's tcp_*). A value of 0 keeps the kernel's
// default.
type TCP struct {
	KeepAlive bool          `yaml:"keepalive" pgbouncer:"tcp_keepalive"`
	KeepIdle  time.Duration `yaml:"keepidle" pgbouncer:"tcp_keepidle"`   // KeepIdle is the idle time before the first keepalive probe.
	KeepIntvl time.Duration `yaml:"keepintvl" pgbouncer:"tcp_keepintvl"` // KeepIntvl is the time between probes.
	// KeepCnt is the number of unanswered probes after which the connection is considered dead.
	KeepCnt int `yaml:"keepcnt" pgbouncer:"tcp_keepcnt"`
	// UserTimeout is how long sent data may remain unacknowledged.
	UserTimeout time.Duration `yaml:"user_timeout" pgbouncer:"tcp_user_timeout/ms"`
}

// Scope holds the sections that apply to a client or a server connection: the general settings, and the
// sections of its database and its user (or the "*" sections).
type Scope struct {
	Pool     Pool
	General  Consistency
	Database Database
	User     User
}

// Scope returns the sections that apply to a user of a database.
func (c *Config) Scope(database, user string) Scope {
	return Scope{c.Pool, c.Consistency, lookupSection(c.Databases, database), lookupSection(c.Users, user)}
}

func lookupSection[T any](sections map[string]T, name string) T {
	if s, ok := sections[name]; ok {
		return s
	}
	return sections["*"]
}

// firstOverride returns the first of the overrides that is set, or else the general value.
func firstOverride[T any](general T, overrides ...*T) T {
	for _, o := range overrides {
		if o != nil {
			return *o
		}
	}
	return general
}

// Effective returns the pool settings that apply in the scope. The user's section takes precedence over
// the database's. Per-database limits come only from the database's section, and per-user limits only
// from the user's.
func (s Scope) Effective() Pool {
	p, d, u := s.Pool, s.Database, s.User
	p.Mode = firstOverride(p.Mode, u.PoolMode, d.PoolMode)
	p.Size = firstOverride(p.Size, u.Size, d.Size)
	p.MinSize = firstOverride(p.MinSize, u.MinSize, d.MinSize)
	p.ReserveSize = firstOverride(p.ReserveSize, u.ReserveSize, d.ReserveSize)
	if p.MaxPinned < 0 {
		p.MaxPinned = p.Size
	}
	p.MaxDBConnections = firstOverride(p.MaxDBConnections, d.MaxConnections)
	p.MaxDBClientConnections = firstOverride(p.MaxDBClientConnections, d.MaxClientConnections)
	p.MaxUserConnections = firstOverride(p.MaxUserConnections, u.MaxConnections)
	p.MaxUserClientConnections = firstOverride(p.MaxUserClientConnections, u.MaxClientConnections)
	p.QueryWaitTimeout = firstOverride(p.QueryWaitTimeout, u.QueryWaitTimeout, d.QueryWaitTimeout)
	p.QueryTimeout = firstOverride(p.QueryTimeout, u.QueryTimeout)
	p.TransactionTimeout = firstOverride(p.TransactionTimeout, u.TransactionTimeout)
	p.IdleTransactionTimeout = firstOverride(p.IdleTransactionTimeout, u.IdleTransactionTimeout)
	p.ClientIdleTimeout = firstOverride(p.ClientIdleTimeout, u.ClientIdleTimeout)
	p.OnLostTransaction = firstOverride(p.OnLostTransaction, u.OnLostTransaction, d.OnLostTransaction)
	p.ServerLifetime = firstOverride(p.ServerLifetime, d.ServerLifetime)
	return p
}

// Consistency returns the read consistency that applies in the scope. The user's section takes
// precedence over the database's.
func (s Scope) Consistency() Consistency {
	return firstOverride(s.General, s.User.Consistency, s.Database.Consistency)
}
