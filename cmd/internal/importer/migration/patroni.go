package migration

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/config"
)

// patroniFile holds the parts of patroni.yml that concern clients.
type patroniFile struct {
	RestAPI struct {
		Listen         string
		ConnectAddress string `yaml:"connect_address"`
		CertFile       string `yaml:"certfile"`
	} `yaml:"restapi"`
	Bootstrap struct {
		DCS struct {
			PostgreSQL     patroniServer `yaml:"postgresql"`
			StandbyCluster any           `yaml:"standby_cluster"`
		} `yaml:"dcs"`
		HBA []string `yaml:"pg_hba"`
	}
	PostgreSQL patroniServer `yaml:"postgresql"`
	Citus      any
	Tags       struct {
		NoLoadBalance string `yaml:"noloadbalance"`
	}
}

// patroniServer is a postgresql section of patroni.yml.
type patroniServer struct {
	Listen         string
	ConnectAddress string `yaml:"connect_address"`
	Authentication struct {
		Superuser struct{ Username, Password string }
	}
	Parameters map[string]any
	HBA        []string `yaml:"pg_hba"`
}

// patroniConverter holds the state of converting a Patroni configuration.
type patroniConverter struct {
	*draft
	patroniFile
}

// convertPatroni converts the patroni.yml of one member to a pgherd that follows its cluster.
func convertPatroni(path string, data []byte, o Options) (*Result, error) {
	if _, err := readLines(path, "#"); err != nil {
		return nil, err
	}
	p := &patroniConverter{draft: newDraft("Patroni", path, o)}
	if err := yaml.Unmarshal(data, &p.patroniFile); err != nil {
		where, _, _ := strings.Cut(strings.Join(strings.Fields(err.Error()), " "), "`") // The rest quotes a value, which may be a password.
		return nil, fmt.Errorf("%s: could not read Patroni's configuration: %s", path, where)
	}
	if p.Citus != nil {
		p.refuse("%s: pgherd does not support a Citus cluster", path)
	}
	p.set("listen", []string{"127.0.0.1:9999"}, "")
	p.warn("clients reached PostgreSQL directly or through a load balancer, but pgherd listens on 127.0.0.1:9999; set listen, and point the clients at it")
	p.convertNodes()
	p.generateMonitor(p.section("monitor"))
	p.leaveFailoverToOthers("Patroni keeps managing the cluster (see docs/patroni.md)")
	p.convertAuth()
	connections, err := strconv.Atoi(p.parameter("max_connections", "100"))
	if err != nil {
		p.refuse("%s: max_connections is not a whole number", path)
	}
	p.keepSessions(connections, connections)
	p.keepReadsOnPrimary()
	if p.Bootstrap.DCS.StandbyCluster != nil {
		p.note("this is a standby cluster, so pgherd serves reads and refuses writes")
	}
	return p.finish()
}

// parameter returns the value of a PostgreSQL parameter.
func (p *patroniConverter) parameter(name, defaultValue string) string {
	for _, s := range []patroniServer{p.Bootstrap.DCS.PostgreSQL, p.PostgreSQL} {
		if value := s.Parameters[name]; value != nil {
			return expandVariables(normalizeVariables(fmt.Sprint(value)))
		}
	}
	return defaultValue
}

// patroniAddress returns the address at which a service of this member is reached. listen may list
// several hosts before its port.
func patroniAddress(connectAddress, listen, defaultPort string) (string, error) {
	address := normalizeVariables(cmp.Or(connectAddress, listen))
	host, port := splitHAProxyAddress(address)
	host, _, _ = strings.Cut(host, ",")
	if host == "" || host == "*" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return joinAddress(strings.TrimSpace(host), cmp.Or(port, defaultPort))
}

// convertNodes writes the members of the cluster. The file names only its own, so Patroni is asked for
// the others.
func (p *patroniConverter) convertNodes() {
	if p.PostgreSQL.ConnectAddress == "" && p.PostgreSQL.Listen == "" {
		p.refuse("%s: Patroni's file sets neither postgresql.connect_address nor postgresql.listen, so there are no nodes to import; "+
			"docs/patroni.md shows the configuration to write", p.path)
		return
	}
	own, err := patroniAddress(p.PostgreSQL.ConnectAddress, p.PostgreSQL.Listen, "5432")
	if err != nil {
		p.refuse("%s: postgresql.connect_address: %v", p.path, err)
		return
	}
	members, err := p.askForMembers()
	if err != nil {
		noLoadBalance, _ := config.ParseBool(p.Tags.NoLoadBalance)
		members = []Member{{own, noLoadBalance}}
		p.warn("nodes lists only this member, because %v; add the others that patronictl list shows, or pgherd cannot follow a failover", err)
	}
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, m.Address)
		if node := p.addNode(&p.root, m.Address); m.NoLoadBalance {
			p.put(node, "weight", 0, "")
		}
	}
	superuser := p.PostgreSQL.Authentication.Superuser
	p.identifyCluster(addresses, Login{cmp.Or(superuser.Username, "postgres"), normalizeValue("password", superuser.Password), "postgres"})
}

func (p *patroniConverter) askForMembers() ([]Member, error) {
	address, err := patroniAddress(p.RestAPI.ConnectAddress, p.RestAPI.Listen, "8008")
	if err != nil || p.network == nil || len(p.refusals) > 0 || p.RestAPI.ConnectAddress+p.RestAPI.Listen == "" {
		return nil, fmt.Errorf("%s's REST API was not asked", p.Program)
	}
	url := "http://" + expandVariables(address)
	if p.RestAPI.CertFile != "" {
		url = "https://" + expandVariables(address)
	}
	members, err := p.network.PatroniMembers(url)
	if err != nil {
		return nil, fmt.Errorf("the members could not be read from %s: %w", url, err)
	}
	return members, nil
}

// convertAuth applies the nodes' rules to pgherd's clients, because the nodes will see only pgherd's address.
func (p *patroniConverter) convertAuth() {
	p.lookUpPasswords()
	if user := p.PostgreSQL.Authentication.Superuser.Username; user != "" && user != "postgres" {
		p.set("console.admin_users", []string{"postgres", normalizeVariables(user)}, "")
	}
	if on, _ := config.ParseBool(p.parameter("ssl", "off")); on {
		p.warn("the nodes offer TLS, but pgherd offers it to clients only if you configure tls.client")
	}
	rules := p.Bootstrap.HBA
	for _, s := range []patroniServer{p.Bootstrap.DCS.PostgreSQL, p.PostgreSQL} {
		if len(s.HBA) > 0 {
			rules = s.HBA
		}
	}
	lines := slices.DeleteFunc(p.parseHBA(p.path+": pg_hba", strings.Join(rules, "\n")), func(l hbaLine) bool {
		return l.kind == "local" || l.kind == "hostgssenc" || l.databases == "replication"
	})
	if len(lines) == 0 {
		p.warn("the file has no pg_hba rules for clients, so pgherd admits every role that knows its password, from any address; " +
			"to apply the rules of the nodes, set auth.type: hba and auth.hba_file")
		return
	}
	p.setHBA(p.requirePasswords(lines, "md5"))
	p.warn("hba.conf has the pg_hba rules of this file; compare them with the nodes' pg_hba.conf, which must also admit pgherd's host")
}
