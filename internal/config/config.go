package config

import (
	"net"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/internal/password"
)

// Config is the whole configuration file. docs/configuration.md describes
// every key.
type Config struct {
	// Listen lists the client addresses, each as host:port, [::1]:9999 for IPv6, or directory:port for
	// a Unix-domain socket.
	Listen     []string      `yaml:"listen" is:"restart" pgbouncer:"listen_addr ~listen_port ~unix_socket_dir" pgpool:"listen_addresses ~port ~unix_socket_directories"`
	SocketMode FileMode      `yaml:"unix_socket_mode" is:"restart" pgbouncer:"=" pgpool:"unix_socket_permissions"`
	Proxy      ProxyProtocol `yaml:"proxy_protocol"`
	Nodes      []Node        `yaml:"nodes" is:"restart"` // Nodes is indexed by node number.
	Discovery  *Discovery    `yaml:"nodes"`              // Discovery is set, and Nodes is empty, if the nodes come from DNS.
	Zone       string        `yaml:"zone"`               // Zone is the availability zone of this process, or "".
	Monitor    Monitor       `yaml:"monitor" is:"restart"`
	Auth       Auth          `yaml:"auth"`
	TLS        TLS           `yaml:"tls" is:"restart"`
	Pool       Pool          `yaml:"pool"`
	// Clusters holds the further clusters by name. ForCluster returns the configuration of one.
	Clusters map[string]Cluster `yaml:"clusters"`
	// OnlyListedDatabases refuses the databases that have no entry in Databases.
	OnlyListedDatabases bool `yaml:"only_listed_databases"`
	// Databases is keyed by the name that clients request. "*" matches all unlisted databases.
	Databases   map[string]Database `yaml:"databases"`
	Users       map[string]User     `yaml:"users"` // Users is keyed by user name. "*" matches all unlisted users.
	TCP         TCP                 `yaml:"tcp"`
	Consistency Consistency         `yaml:"consistency"`
	Cache       Cache               `yaml:"cache" is:"restart"`
	Routing     Routing             `yaml:"routing"`
	// StateDir is an absolute path, or "" if others manage the cluster and it is not set.
	StateDir    string      `yaml:"state_dir" is:"restart" pgpool:"~logdir"`
	Peers       []string    `yaml:"peers"` // Peers lists the host:port of the instances to which cancel requests are forwarded.
	Fleet       Fleet       `yaml:"fleet"`
	WAL         WAL         `yaml:"wal" is:"restart"`
	Console     Console     `yaml:"console"`
	HTTP        HTTP        `yaml:"http" is:"restart"`
	PCP         PCP         `yaml:"pcp" is:"restart"`
	HealthCheck HealthCheck `yaml:"health_check"`
	Failover    Failover    `yaml:"failover"`
	Recovery    Recovery    `yaml:"recovery" is:"restart"`
	// Loops is the number of event loops; 0 chooses it automatically.
	Loops    int      `yaml:"loops" is:"restart"`
	IOMethod IOMethod `yaml:"io_method" is:"restart"`
	// Passwords caches what password files and commands supply. A reload keeps the cache of the startup.
	Passwords *password.Cache `yaml:"-"`
	Log       Log             `yaml:"log"`
}

// Node is one PostgreSQL instance (Pgpool-II's backend_* parameters).
type Node struct {
	// Host is a host name, an IP address (IPv6 without brackets) or the directory of a Unix-domain
	// socket.
	Host string `yaml:"host" pgpool:"~backend_hostname ~hostname ~hostaddr"`
	Port int    `yaml:"port" pgpool:"~backend_port"`
	// DataDirectory is an absolute path on the node's host, or "" if it is unknown.
	DataDirectory string `yaml:"data_directory" pgpool:"~backend_data_directory"`
	// TablespaceMapping lists OLDDIR=NEWDIR entries; see Tablespaces.
	TablespaceMapping []string `yaml:"tablespace_mapping"`
	Access            Access   `yaml:"access"`
	SSH               SSH      `yaml:"ssh"`
	// Weight is the node's share of reads relative to the other nodes; 0 means no reads.
	Weight float64 `yaml:"weight" is:"reload" pgpool:"~backend_weight"`
	// ApplicationName is the application_name of the node's WAL receiver. It is unique among the nodes.
	ApplicationName string `yaml:"application_name" pgpool:"~backend_application_name"`
	// SSLMode is set to tls.server.sslmode by Load if the node does not specify it.
	SSLMode SSLMode `yaml:"sslmode"`
	Flag    Flag    `yaml:"flag" pgpool:"~backend_flag"`
	// FailoverPriority decides between standbys that have the same WAL. A node with 0 is promoted only
	// by PROMOTE NODE n FORCE.
	FailoverPriority int    `yaml:"failover_priority" is:"reload"`
	Zone             string `yaml:"zone" is:"reload"` // Zone is the node's availability zone, or "" if it is not known.
}

// Address returns the node's host:port.
func (n Node) Address() string {
	return net.JoinHostPort(n.Host, strconv.Itoa(n.Port))
}

// Console configures the admin console, which is a virtual database.
type Console struct {
	Database   string   `yaml:"database"`
	AdminUsers []string `yaml:"admin_users" pgbouncer:"="` // AdminUsers may run every command and read every view.
	StatsUsers []string `yaml:"stats_users" pgbouncer:"="` // StatsUsers may only read the views.
	// AcceptedFindings lists parts of the texts of findings that do not make the cluster degraded.
	AcceptedFindings []string `yaml:"accepted_findings"`
	// StrictCompatibility makes the imitated views answer as current versions of PgBouncer and Pgpool-II do.
	StrictCompatibility bool `yaml:"strict_compatibility"`
}

// Recovery configures RECOVER NODE.
type Recovery struct {
	// Timeout limits the wait for the recovered node to start and stream. It is positive.
	Timeout time.Duration `yaml:"timeout" pgpool:"recovery_timeout"`
	MaxRate Size          `yaml:"max_rate"` // MaxRate limits the base backup, in bytes per second; 0 means no limit.
	KeepOld bool          `yaml:"keep_old"` // KeepOld keeps the data directory that was replaced.
	// CopyCommand is a shell command that fills $PGHERD_TARGET on a node's host in place of a base backup, or "".
	CopyCommand string `yaml:"copy_command" is:"command,remote"`
	// ArchiveDir is the directory in which every node's host finds the WAL segments written by pgherd
	// receivewal; "" means there is none.
	ArchiveDir string `yaml:"archive_dir"`

	// The remaining fields configure Pgpool-II's script-based online recovery. The stage scripts are
	// files in the primary's data directory.
	User     string `yaml:"recovery_user" pgpool:"="` // User runs the scripts; "" means the monitor account.
	Password Secret `yaml:"recovery_password" pgpool:"="`
	Database string `yaml:"recovery_database" pgpool:"="`
	// FirstStage is "" if script-based recovery is not used.
	FirstStage  string `yaml:"recovery_1st_stage_command" pgpool:"="`
	SecondStage string `yaml:"recovery_2nd_stage_command" pgpool:"="` // SecondStage is "" if recovery has only one stage.
	// ClientIdleLimit is the number of seconds after which an idle session that blocks the second stage
	// is terminated; 0 means never, and -1 immediately.
	ClientIdleLimit int `yaml:"client_idle_limit_in_recovery" pgpool:"="`
}

// Defaults returns a configuration with the defaults that do not depend on other keys. It has no nodes, and is
// not valid as it is.
func Defaults() *Config {
	c := new(Config)
	c.setDefaults()
	return c
}

// setDefaults fills in every default that does not depend on other keys. For most
// enums the zero value is the default.
func (c *Config) setDefaults() {
	*c = Config{
		Listen:      []string{"127.0.0.1:9999"},
		SocketMode:  0o777,
		Consistency: ConsistencyGlobal,
		Proxy:       ProxyProtocol{Listen: []string{}, From: []string{}},
		Monitor:     defaultMonitor(),
		Passwords:   new(password.Cache),
		TLS: TLS{
			Client: TLSSide{Ciphers: []string{}},
			Server: TLSServer{TLSSide: TLSSide{SSLMode: SSLPrefer, Ciphers: []string{}}},
		},
		Auth: Auth{ScramIterations: 4096, Query: authQuery, Database: "postgres", QueryTTL: 30 * time.Second},
		Pool: Pool{
			Size:                  20,
			Adaptive:              true,
			MaxPinned:             -1,
			ReserveTimeout:        5 * time.Second,
			MaxClients:            100,
			QueryWaitTimeout:      120 * time.Second,
			QueryWaitNotify:       5 * time.Second,
			ClientLoginTimeout:    60 * time.Second,
			SuspendTimeout:        10 * time.Second,
			ServerResetQuery:      "DISCARD ALL",
			ServerLifetime:        3600 * time.Second,
			ServerCheckQuery:      EmptyQuery,
			ServerCheckDelay:      30 * time.Second,
			ServerIdleTimeout:     600 * time.Second,
			ServerConnectTimeout:  15 * time.Second,
			ServerLoginRetry:      15 * time.Second,
			MaxPreparedStatements: 200,
			MaxPreparedSize:       64 << 20,
		},
		// Gateways forget a silent connection after a few minutes. Go gives all other sockets the same keepalives.
		TCP: TCP{KeepAlive: true, KeepIdle: 15 * time.Second, KeepIntvl: 15 * time.Second},
		Routing: Routing{CatchupWait: DefaultCatchupWait, DeferBegin: true, LoadBalanceMode: true, AllowSQLComments: true, CheckUnloggedTable: true,
			ReadOnlyFunctions: []string{}, WriteFunctions: []string{}, PrimaryQueries: []string{}, RelcacheExpire: 5 * time.Minute},
		Peers:       []string{},
		StateDir:    "/var/lib/pgherd",
		Fleet:       Fleet{Lease: 2 * time.Second},
		PCP:         PCP{Listen: []string{}},
		WAL:         WAL{Name: "pgherd_wal", Users: []string{}},
		Log:         Log{MinDuration: Never},
		Console:     Console{Database: "pgpool", AdminUsers: []string{}, StatsUsers: []string{}, AcceptedFindings: []string{}},
		HealthCheck: sections.DefaultHealthCheck(),
		Failover:    sections.DefaultFailover(),
		Recovery:    Recovery{Timeout: 90 * time.Second, Database: "postgres", Password: NewSecret("")},
	}
}

// setDefaults fills in the defaults of a node. The default application_name depends on the node's
// number, so resolver.resolveConfig sets it.
func (n *Node) setDefaults() {
	*n = Node{Port: 5432, Weight: 1, FailoverPriority: 1, SSH: defaultSSH()}
}
