package config

import (
	"cmp"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// DefaultCluster is the name of the cluster that the top-level keys describe.
const DefaultCluster = "default"

// maxClusters is the maximum number of entries in clusters.
const maxClusters = 100

// Cluster is a further PostgreSQL cluster behind the same ports. pgherd follows it and never manages it.
// Auth, TLS and HealthCheck include the values that the cluster inherits from the top-level sections.
type Cluster struct {
	Nodes       []Node          `yaml:"nodes"`
	Discovery   *Discovery      `yaml:"nodes"`
	Monitor     Monitor         `yaml:"monitor"`
	Auth        Auth            `yaml:"auth"`
	TLS         ClusterTLS      `yaml:"tls"`
	HealthCheck HealthCheck     `yaml:"health_check"`
	Failover    ClusterFailover `yaml:"failover"`
}

// ClusterTLS is the part of the tls section that a cluster can have for itself.
type ClusterTLS struct {
	Server TLSServer `yaml:"server"`
}

// ClusterFailover is the part of the failover section that a cluster can have for itself.
type ClusterFailover struct {
	By           FailoverBy `yaml:"by"` // By is always FailoverByOthers.
	OnlyStandbys bool       `yaml:"only_standbys"`
}

// ClusterNames returns DefaultCluster, followed by the names of the further clusters in alphabetical order.
func (c *Config) ClusterNames() []string {
	return append([]string{DefaultCluster}, slices.Sorted(maps.Keys(c.Clusters))...)
}

// ClusterOf returns the name of the cluster that serves a database. ok is false if only_listed_databases
// closes the database.
func (c *Config) ClusterOf(database string) (name string, ok bool) {
	d, listed := c.Databases[database]
	if !listed {
		d, listed = c.Databases["*"]
	}
	return cmp.Or(d.Cluster, DefaultCluster), listed || !c.OnlyListedDatabases
}

// ForCluster returns the configuration as it applies to one cluster, with that cluster's sections at the
// top level. It returns nil if there is no such cluster.
func (c *Config) ForCluster(name string) *Config {
	if name == DefaultCluster {
		return c
	}
	own, ok := c.Clusters[name]
	if !ok {
		return nil
	}
	result := c.followedCopy()
	result.setCluster(own)
	return result
}

// ClusterKeys converts keys such as monitor.user to those of a further cluster in the file, such as
// clusters.NAME.monitor.user. It omits the keys that all clusters share.
func ClusterKeys(name string, keys []string) (own []string) {
	for _, key := range keys {
		if isClusterKey(key) {
			own = append(own, "clusters."+name+"."+key)
		}
	}
	return own
}

// isClusterKey reports whether each cluster has its own value of a key.
func isClusterKey(key string) bool {
	section, _, _ := strings.Cut(key, ".")
	if slices.Contains([]string{"nodes", "monitor", "auth", "health_check"}, section) {
		return true
	}
	return strings.HasPrefix(key, "tls.server.") || key == "failover.only_standbys"
}

// followedCopy returns a copy of c without what belongs to the default cluster alone.
func (c *Config) followedCopy() *Config {
	var defaults Config
	defaults.setDefaults()
	result := *c
	result.Clusters, result.Nodes, result.Discovery, result.Monitor = nil, nil, nil, defaults.Monitor
	result.Fleet, result.WAL, result.PCP, result.Recovery = defaults.Fleet, defaults.WAL, defaults.PCP, defaults.Recovery
	result.Failover = defaults.Failover
	result.Failover.By, result.Failover.Auto = FailoverByOthers, false
	if c.Fleet.Name != "" { // The members tell each other only of their writes to the default cluster.
		result.Routing.SeeOutsideWrites = nil
	}
	// These lists name the default cluster's node numbers.
	result.Routing.DatabasePreferences, result.Routing.AppNamePreferences, result.Routing.UserPreferences = "", "", ""
	return &result
}

func (c *Config) setCluster(own Cluster) {
	c.Nodes, c.Discovery, c.Monitor = own.Nodes, own.Discovery, own.Monitor
	c.Auth, c.TLS.Server, c.HealthCheck = own.Auth, own.TLS.Server, own.HealthCheck
	c.Failover.OnlyStandbys = own.Failover.OnlyStandbys
}

func (c *Config) cluster() Cluster {
	return Cluster{Nodes: c.Nodes, Discovery: c.Discovery, Monitor: c.Monitor, Auth: c.Auth, TLS: ClusterTLS{c.TLS.Server}, HealthCheck: c.HealthCheck,
		Failover: ClusterFailover{c.Failover.By, c.Failover.OnlyStandbys}}
}

// cutClusters removes the value of the key clusters from the file's tree and returns it, or nil. The
// clusters are decoded last, because they inherit from the other sections.
func cutClusters(root *yaml.Node) *yaml.Node {
	for i := 0; root.Kind == yaml.MappingNode && i+1 < len(root.Content); i += 2 {
		if value := root.Content[i+1]; root.Content[i].Value == "clusters" && value.Kind == yaml.MappingNode && value.Anchor == "" {
			root.Content[i+1] = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: value.Line}
			return value
		}
	}
	return nil
}

var clusterName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)

// parseClusters adds the entries of the mapping all to c, whose other sections must be resolved and valid.
func (r *report) parseClusters(c *Config, all *yaml.Node, env environment) {
	if len(all.Content) > 2*maxClusters {
		r.failf("clusters", "too many clusters (%d); the maximum is %d", len(all.Content)/2, maxClusters)
		return
	}
	c.Clusters = map[string]Cluster{}
	for i := 0; i+1 < len(all.Content); i += 2 {
		name, line := all.Content[i].Value, all.Content[i].Line
		key := "clusters." + name
		switch {
		case !clusterName.MatchString(name):
			r.failAt(line, "clusters", "%q is not a valid name; use up to 63 letters, digits, _ and -", name)
		case name == DefaultCluster:
			r.failAt(line, key, "this is the name of the cluster that the top-level keys describe; choose another name")
		case r.hasKey(key):
			r.failAt(line, key, "set twice, first on line %d", r.lineOfKey(key))
		default:
			r.lines[key] = line
			c.Clusters[name] = r.parseCluster(c, key, all.Content[i+1], env)
		}
	}
}

// parseCluster decodes one cluster on top of what it inherits, and checks it by the rules for the
// top-level keys.
func (r *report) parseCluster(c *Config, key string, n *yaml.Node, env environment) Cluster {
	sub := &report{file: r.file, lines: map[string]int{}}
	for inherited, line := range r.lines {
		if section, _, _ := strings.Cut(inherited, "."); section == "auth" || section == "tls" {
			sub.lines[inherited] = line
		}
	}
	whole := c.followedCopy()
	whole.Databases, whole.Users = nil, nil // They have been checked, and the resolver would change them.
	own := whole.cluster()
	decoder{sub, env.lookupEnv}.decodeValue(n, reflect.ValueOf(&own).Elem(), "")
	if own.Failover.By != FailoverByOthers {
		sub.failf("failover.by", "must be others, because pgherd manages only the cluster that the top-level keys describe")
	}
	if own.Auth.Type != AuthHBA && own.Auth.HBAFile == c.Auth.HBAFile {
		own.Auth.HBAFile = ""
	}
	whole.setCluster(own)
	resolver{sub, env}.resolveConfig(whole)
	validator{sub}.checkConfig(whole)
	r.errs = append(r.errs, r.within(key, sub.errs)...)
	r.warnings = append(r.warnings, r.within(key, sub.warnings)...)
	return whole.cluster()
}

// within moves errors about top-level keys into the section key.
func (r *report) within(key string, errs []*Error) []*Error {
	for _, e := range errs {
		separator := ": "
		if e.Key != "" && strings.HasPrefix(e.Msg, e.Key) {
			separator = "."
		}
		e.Key, e.Msg, e.Line = joinKey(key, e.Key), key+separator+e.Msg, max(e.Line, r.lineOfKey(key))
	}
	return errs
}

// checkClusterUse checks the references of the databases to clusters.
func (v validator) checkClusterUse(c *Config) {
	for _, database := range slices.Sorted(maps.Keys(c.Databases)) {
		if name, _ := c.ClusterOf(database); !slices.Contains(c.ClusterNames(), name) {
			v.failf("databases."+database+".cluster", "there is no cluster %q; the clusters are %s", name, strings.Join(c.ClusterNames(), ", "))
		}
	}
	if c.OnlyListedDatabases && len(c.Databases) == 0 {
		v.failf("only_listed_databases", "no database is listed in databases, so no client could connect")
	}
}
