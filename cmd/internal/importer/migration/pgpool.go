package migration

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
)

// pgpoolConverter holds the state of converting a Pgpool-II configuration.
type pgpoolConverter struct {
	*draft
	params  parameters
	key     string            // key decrypts AES-encrypted passwords.
	secrets map[string]string // secrets maps the users in pool_passwd to their secrets.

	addresses []string // addresses are the nodes.
	monitor   Login
	promotes  bool // promotes is true if pgherd takes over the failover.
}

// pgpoolDefaults lists the defaults of Pgpool-II that differ from pgherd's, or on which other settings depend.
func pgpoolDefaults() map[string]string {
	return map[string]string{"child_life_time": "300", "connection_life_time": "0", "connect_timeout": "10000",
		"allow_sql_comments": "off", "load_balance_mode": "on", "failover_on_backend_error": "on", "connection_cache": "on"}
}

// convertPgpool converts a pgpool.conf and its associated files.
func convertPgpool(path string, o Options) (*Result, error) {
	settings, err := readGUC(path)
	if err != nil {
		return nil, err
	}
	p := &pgpoolConverter{draft: newDraft("Pgpool-II", path, o), params: parameters{}}
	p.names = config.Pgpool
	if p.key, err = readKey(o.KeyFile); err != nil {
		return nil, err
	}
	for _, s := range settings {
		p.params[s.name] = s
	}
	p.checkClusteringMode()
	p.params.addDefaults(p.Program, pgpoolDefaults())
	p.loadPasswords()
	p.chooseMonitor()
	socketDirectory := p.convertListen()
	p.convertNodes()
	if len(p.refusals) > 0 {
		return p.finish()
	}
	p.convertMonitor()
	p.convertAuth()
	p.convertPCP(socketDirectory, o.PCP43)
	p.convertPooling()
	p.convertTLS()
	p.convertFailover()
	p.convertWatchdog()
	for _, name := range slices.Sorted(maps.Keys(p.params)) {
		p.convertParameter(p.params[name])
	}
	p.note("pgpool2_exporter needs console.strict_compatibility: true")
	return p.finish()
}

// sibling returns the path of a file that Pgpool-II expects next to pgpool.conf.
func (p *pgpoolConverter) sibling(name string) string {
	return filepath.Join(filepath.Dir(p.path), name)
}

// checkClusteringMode refuses the modes in which the nodes are not a primary and its streaming standbys.
func (p *pgpoolConverter) checkClusteringMode() {
	mode := p.params["backend_clustering_mode"]
	_, isOld := p.params["master_slave_mode"]
	switch {
	case mode.name != "":
	case p.isOn(p.params, "replication_mode"):
		mode = setting{value: "native_replication", location: p.params["replication_mode"].location}
	case p.isOn(p.params, "master_slave_mode"):
		mode = p.params["master_slave_sub_mode"]
	case isOld:
		mode = setting{value: "raw"}
	}
	if isOld && p.params["backend_clustering_mode"].name == "" { // Versions with this parameter do not balance by default.
		p.params.addDefaults(p.Program, map[string]string{"load_balance_mode": "off"})
	}
	switch strings.ToLower(expandVariables(mode.value)) {
	case "", "stream", "streaming_replication":
	case "raw":
		p.params["load_balance_mode"] = setting{name: "load_balance_mode", value: "off", location: "the raw mode of " + p.Program, isDefault: true}
		if p.params.get("backend_hostname1", "") != "" {
			p.warn("in raw mode, Pgpool-II used the first node that was up; pgherd uses the primary, so the nodes must be one primary and its standbys")
		}
	default:
		p.refuse("%s: the clustering mode is %s, but pgherd supports only streaming replication, and would write to one node only", mode.location, mode.value)
	}
}

// debianDefaults matches the comments with which Debian's pgpool.conf states the defaults of its build.
var debianDefaults = regexp.MustCompile(`(?m)^#(port = 5433|(socket_dir|unix_socket_directories) = '/var/run/postgresql')`)

// convertListen converts the port for clients, and returns the default directory for sockets.
func (p *pgpoolConverter) convertListen() string {
	port, directory := "9999", "/tmp"
	if data, _ := readText(p.path); debianDefaults.Match(data) || filepath.Dir(p.path) == "/etc/pgpool2" {
		port, directory = "5433", "/var/run/postgresql"
	}
	sockets := p.params.get("unix_socket_directories", p.params.get("socket_dir", directory))
	p.setListen("listen", config.SplitList(p.params.get("listen_addresses", "localhost")), p.params.get("port", port), config.SplitList(sockets))
	if s, ok := p.params["port"]; ok {
		p.Origins["listen"] = s.location
	} else {
		p.note("listen: the file sets no port, so the import chose %s; the default is 5433 on Debian and Ubuntu, and 9999 elsewhere", port)
	}
	return directory
}

// convertPCP converts the port and the users of the pcp programs. directory is the default for its socket.
func (p *pgpoolConverter) convertPCP(directory string, pcp43 bool) {
	admins := []string{"postgres"}
	lines, _ := readLines(p.sibling("pcp.conf"), "#") // Without the file, nobody could use the pcp programs.
	var users strings.Builder
	for _, l := range lines {
		name, _, _ := strings.Cut(l.text, ":")
		admins = appendNew(admins, name)
		users.WriteString(l.text + "\n")
	}
	p.set("console.admin_users", admins, "")
	p.warn("only the roles in console.admin_users (%s) can use pgherd's console, the database pgpool, where they can run the "+
		"commands of the pcp programs; add roles that only read its views to console.stats_users", strings.Join(admins, ", "))
	if len(lines) == 0 {
		p.note("the PCP port stays closed, because %s is missing or lists no user", p.sibling("pcp.conf"))
		return
	}
	p.setListen("pcp.listen", config.SplitList(p.params.get("pcp_listen_addresses", "localhost")), p.params.get("pcp_port", "9898"),
		config.SplitList(p.params.get("pcp_socket_dir", directory)))
	p.setFile("pcp.users_file", "pcp.conf", users.String())
	if pcp43 {
		p.set("pcp.version", "4.3", "matches the version of the pcp programs on this host")
	}
}

func (p *pgpoolConverter) convertNodes() {
	for i := range 128 {
		n := strconv.Itoa(i)
		host, port := p.params["backend_hostname"+n], p.params["backend_port"+n]
		if host.value == "" && port.value == "" {
			continue
		}
		if host.value == "" {
			host = setting{value: "/var/run/postgresql", location: port.location}
			p.warn("%s: node %d has no host; the import chose the socket in %s, so correct that if the server uses /tmp", host.location, i, host.value)
		}
		address, err := joinAddress(host.value, p.params.get("backend_port"+n, "5432"))
		if err != nil {
			p.refuse("%s: node %d: %v", host.location, i, err)
			continue
		}
		if i != len(p.addresses) {
			p.warn("%s: node %d becomes node %d, because pgherd numbers the nodes without gaps; check preference lists and scripts", host.location, i, len(p.addresses))
		}
		p.Origins["nodes["+strconv.Itoa(len(p.addresses))+"]"] = host.location
		p.addresses = append(p.addresses, address)
		p.convertNode(address, n)
	}
	if len(p.addresses) == 0 && len(p.refusals) == 0 {
		p.refuse("%s: no backend_hostname0 is set, so there are no nodes to import", p.path)
	}
	p.identifyCluster(p.addresses, p.monitor)
	p.reportDetachedNodes()
}

// convertNode converts the parameters of the node whose number is n.
func (p *pgpoolConverter) convertNode(address, n string) {
	node := p.addNode(&p.root, address)
	weight, hasWeight := p.params["backend_weight"+n]
	switch {
	case hasWeight:
		if t, ok := p.translate(parameterFor("nodes[].weight", weight.name, 0), weight); ok && t.Value != 1.0 {
			p.put(node, "weight", t.Value, "")
		}
	case n != "0" || p.params.get("backend_hostname1", "") != "":
		p.put(node, "weight", 0, "")
		p.note("a node without backend_weight has weight 0, as in Pgpool-II, and receives no share of the reads")
	}
	if directory := p.params.get("backend_data_directory"+n, ""); filepath.IsAbs(directory) {
		p.put(node, "data_directory", directory, "")
	}
	if name := p.params.get("backend_application_name"+n, ""); name != "" {
		p.put(node, "application_name", name, "")
	}
	if flag := p.flagOf(n); flag != "ALLOW_TO_FAILOVER" {
		p.put(node, "flag", flag, "")
	}
}

// flagOf returns the flag of the node whose number is n. Of two flags, it returns the one that implies the other.
func (p *pgpoolConverter) flagOf(n string) string {
	switch flag := strings.ToUpper(strings.TrimSpace(p.params.get("backend_flag"+n, ""))); {
	case strings.Contains(flag, "ALWAYS_PRIMARY"), strings.Contains(flag, "ALWAYS_MASTER"):
		return "ALWAYS_PRIMARY"
	case flag == "":
		return "ALLOW_TO_FAILOVER"
	default:
		return flag
	}
}

// reportDetachedNodes reports the nodes that Pgpool-II's status file marks as down.
func (p *pgpoolConverter) reportDetachedNodes() {
	directory := p.params.get("work_dir", p.params.get("logdir", ""))
	if directory == "" {
		return
	}
	lines, _ := readLines(filepath.Join(p.resolve(directory), "pgpool_status")) // The file exists only on Pgpool-II's host.
	for i, l := range lines[:min(len(lines), len(p.addresses))] {
		if l.text == "down" {
			p.warn("%s: node %d is detached in Pgpool-II, but pgherd uses it if it is healthy; run DETACH NODE %[2]d to prevent that", l.location, i)
		}
	}
}

func readKey(file string) (string, error) {
	useDefault := file == ""
	if useDefault {
		home, _ := os.UserHomeDir() // Without a home directory, there is no default key file.
		file = filepath.Join(home, ".pgpoolkey")
	}
	data, err := os.ReadFile(file)
	if err != nil && !useDefault {
		return "", err
	}
	return strings.TrimRight(string(data), "\r\n"), nil
}
