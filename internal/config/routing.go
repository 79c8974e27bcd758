package config

import (
	"fmt"
	"regexp"
	"time"
)

// Routing configures how the node for a read is chosen. A key has the name of the equivalent Pgpool-II
// parameter, if there is one.
type Routing struct {
	// CatchupWait is the longest that a read waits for a standby to catch up before it goes to the primary.
	CatchupWait time.Duration `yaml:"catchup_wait"`
	// DeferBegin delays BEGIN until the first statement of the transaction, which determines the node.
	DeferBegin bool `yaml:"defer_begin"`
	// ByTable lets a lagging standby serve a read whose tables have not changed since its replay position.
	ByTable bool `yaml:"by_table" is:"restart"`
	// SeeOutsideWrites says whether reads must see the writes that bypass this instance and its fleet. It is nil if the
	// file leaves that open; see Config.SeesOutsideWrites.
	SeeOutsideWrites *bool `yaml:"see_outside_writes"`

	// LoadBalanceMode allows reads on standbys. If it is false, everything goes to the primary.
	LoadBalanceMode bool         `yaml:"load_balance_mode" pgpool:"="`
	PrimaryReads    PrimaryReads `yaml:"primary_reads"`
	// StatementLevelLoadBalance chooses a node for each statement instead of each session.
	StatementLevelLoadBalance bool           `yaml:"statement_level_load_balance" pgpool:"="`
	DisableOnWrite            DisableOnWrite `yaml:"disable_load_balance_on_write" pgpool:"="`

	// DatabasePreferences, AppNamePreferences and UserPreferences have the format that ParsePreferences
	// reads.
	DatabasePreferences string `yaml:"database_redirect_preference_list" pgpool:"="`
	AppNamePreferences  string `yaml:"app_name_redirect_preference_list" pgpool:"="`
	UserPreferences     string `yaml:"user_redirect_preference_list" pgpool:"="`

	// DelayThreshold is the replication lag, in bytes of WAL, above which a standby gets no reads; 0
	// means no limit.
	DelayThreshold Size `yaml:"delay_threshold" pgpool:"="`
	// DelayThresholdByTime is the same limit as a time, and takes precedence over DelayThreshold; 0
	// disables it.
	DelayThresholdByTime    time.Duration `yaml:"delay_threshold_by_time" pgpool:"=/ms"`
	PreferLowerDelayStandby bool          `yaml:"prefer_lower_delay_standby" pgpool:"="`

	// ReadOnlyFunctions, WriteFunctions and PrimaryQueries have the format that Patterns reads.
	ReadOnlyFunctions []string `yaml:"read_only_function_list" pgpool:"= white_function_list"`
	WriteFunctions    []string `yaml:"write_function_list" pgpool:"= black_function_list"`
	PrimaryQueries    []string `yaml:"primary_routing_query_pattern_list" pgpool:"= black_query_pattern_list"`
	// AllowSQLComments allows load balancing of queries that begin with a comment. If it is false, they
	// go to the primary unless the comment is a hint.
	AllowSQLComments bool `yaml:"allow_sql_comments" pgpool:"="`
	// CheckUnloggedTable sends reads of unlogged tables to the primary.
	CheckUnloggedTable bool `yaml:"check_unlogged_table" pgpool:"="`
	// RelcacheExpire is how long a database's catalog is cached; 0 means that it never expires.
	RelcacheExpire time.Duration `yaml:"relcache_expire" pgpool:"="`
}

// SeesOutsideWrites returns routing.see_outside_writes. By default, it is on wherever there may be several instances.
func (c *Config) SeesOutsideWrites() bool {
	if set := c.Routing.SeeOutsideWrites; set != nil {
		return *set
	}
	return c.Fleet.Name != "" || c.Failover.ByOthers() || len(c.Peers) > 0
}

// PrimaryReads determines when the primary serves reads that could run on a standby.
type PrimaryReads int

const (
	PrimaryFallback PrimaryReads = iota // The primary serves reads only if no standby is eligible.
	PrimaryByWeight                     // The primary also gets a share by its weight, as in Pgpool-II.
)

func (PrimaryReads) Choices() []string { return []string{"fallback", "weight"} }

// String returns the value as it is written in the file.
func (p PrimaryReads) String() string { return p.Choices()[p] }

// DisableOnWrite determines which reads go to the primary after a write. A transaction always sees its
// own writes.
type DisableOnWrite int

const (
	// DisableInTransaction sends the remaining reads of the same transaction to the primary.
	DisableInTransaction DisableOnWrite = iota
	// DisableOff acts like DisableInTransaction, because a standby cannot see the transaction's own
	// rows.
	DisableOff
	// DisableInTransactions also sends the reads of all later transaction blocks of the session to the
	// primary.
	DisableInTransactions
	DisableAlways // DisableAlways sends all later reads of the session to the primary.
	// DisableAdaptive acts like DisableInTransaction, because a read on a standby would run outside the
	// transaction.
	DisableAdaptive
)

func (DisableOnWrite) Choices() []string {
	return []string{"transaction", "off", "trans_transaction", "always", "dml_adaptive"}
}

// String returns the value as it is written in the file.
func (d DisableOnWrite) String() string { return d.Choices()[d] }

func (v validator) checkRouting(r Routing, nodes int) {
	checkMin(v, "routing.catchup_wait", r.CatchupWait, 0)
	checkMin(v, "routing.delay_threshold_by_time", r.DelayThresholdByTime, 0)
	v.checkPreferences("routing.database_redirect_preference_list", r.DatabasePreferences, nodes)
	v.checkPreferences("routing.app_name_redirect_preference_list", r.AppNamePreferences, nodes)
	v.checkPreferences("routing.user_redirect_preference_list", r.UserPreferences, nodes)
	v.checkPatterns("routing.read_only_function_list", r.ReadOnlyFunctions)
	v.checkPatterns("routing.write_function_list", r.WriteFunctions)
	v.checkPatterns("routing.primary_routing_query_pattern_list", r.PrimaryQueries)
	checkMin(v, "routing.relcache_expire", r.RelcacheExpire, 0)
}

func (v validator) checkPreferences(key, list string, nodes int) {
	if _, err := ParsePreferences(list, nodes); err != nil {
		v.failf(key, "%v", err)
	}
}

// Patterns compiles one of Pgpool-II's pattern lists. Each pattern is a case-insensitive RE2 regular
// expression that must match a whole name or query. Load has already validated the patterns in the
// file.
func Patterns(list []string) ([]*regexp.Regexp, error) {
	var all []*regexp.Regexp
	for _, text := range list {
		// Compile the pattern alone first, because ")(" would be valid inside the enclosing
		// parentheses.
		if _, err := regexp.Compile(text); err != nil {
			return nil, err
		}
		p, err := regexp.Compile(`(?is)^(?:` + text + `)$`)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func (v validator) checkPatterns(key string, list []string) {
	for i, text := range list {
		item := fmt.Sprintf("%s[%d]", key, i)
		v.checkNotEmpty(item, text)
		if _, err := Patterns([]string{text}); err != nil {
			v.failf(item, "%q: %v", text, err)
		}
	}
}

// Cache configures the result cache.
type Cache struct {
	// Size limits the memory for cached answers; 0 turns the cache off.
	Size Size `yaml:"size" pgpool:"memqcache_total_size ~memory_cache_enabled"`
	// Verify is the share of hits that run on a node instead, so that the two answers can be compared.
	Verify float64 `yaml:"verify"`
}

func (v validator) checkCache(c Cache) {
	if c.Size != 0 {
		checkRange(v, "cache.size", c.Size, 1<<20, 1<<40)
	}
	checkRange(v, "cache.verify", c.Verify, 0, 1)
}

// DefaultCatchupWait is the default of Routing.CatchupWait. Up to this value, reads wait only if that pays.
const DefaultCatchupWait = 250 * time.Millisecond
