package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/auth/hba"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/sql"
)

// findReachObstacles returns the reasons why pgherd or the applications could not use the recovered node. The
// error says what could not be verified, which is no reason to leave a node down.
func (e *Engine) findReachObstacles(ctx context.Context, p *jobPlan) ([]report.Finding, error) {
	accepts := acceptsConnections(ctx, p)
	setup := p.facts.Target.Setup
	switch {
	case setup.Cluster:
		return nil, nil
	case accepts && !p.facts.Target.Running && p.facts.Target.Directory != DirOutdated:
		return nil, nil // A proxy answers at the node's address, and decides where its connections go and come from.
	case p.profile.hasConfig() && p.profile.Config == "" && p.facts.Target.Directory == DirMissing:
		return nil, nil // The node gets back the saved files, with which pgherd has used it.
	}
	if rewinding, err := p.instance.Host().Exists(configFilesCopy(p.node.DataDirectory)); err != nil || rewinding {
		return nil, err // The node gets back the files that were checked before the interrupted rewind.
	}
	settings, err := e.readNextSettings(ctx, p)
	if exit, ok := errors.AsType[*host.ExitError](err); ok && p.procedure == Rebuild && strings.Contains(exit.Stderr, "contains errors") {
		return oneObstacle(fmt.Sprintf("node %d would not start with its configuration: %s", p.node.ID, exit.Stderr), "correct the file"), nil
	}
	if err != nil {
		return nil, err
	}
	var obstacles []report.Finding
	var listenErr error
	if !accepts && !p.node.UsesUnixSocket() && !setup.Settings {
		var f listenFacts
		f, listenErr = gatherListenFacts(ctx, p, settings)
		if listenErr == nil {
			obstacles = f.obstacles()
		}
	}
	if !p.profile.hasConfig() || setup.HBA {
		return obstacles, listenErr // The node gets the pg_hba.conf of the source, which already admits all clients.
	}
	f, err := e.gatherLoginFacts(ctx, p, settings)
	if err == nil {
		obstacles = append(obstacles, f.obstacles()...)
	}
	return obstacles, errors.Join(listenErr, err)
}

func acceptsConnections(ctx context.Context, p *jobPlan) bool {
	network, address := p.node.DialAddress()
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address)
	if err == nil {
		_ = conn.Close() // Nothing was sent, so the error does not matter.
	}
	return err == nil
}

// nextSetting is the value that a parameter will have on the recovered node.
type nextSetting struct {
	value string
	file  string // file describes where to change the value.
}

const autoConfFile = "postgresql.auto.conf"

// readNextSettings returns the parameters that decide who can connect to the recovered node. A node without a
// configuration gets that of the source.
func (e *Engine) readNextSettings(ctx context.Context, p *jobPlan) (map[string]nextSetting, error) {
	names := []string{"listen_addresses", "port", "hba_file", "ssl"}
	settings := map[string]nextSetting{}
	if !p.profile.hasConfig() {
		err := e.withConn(ctx, p.source, func(conn *pgx.Conn) error {
			var name, value, file string
			rows, _ := conn.Query(ctx, sql.SettingSources, names) // The rows carry the error.
			_, err := pgx.ForEachRow(rows, []any{&name, &value, &file}, func() error {
				settings[name] = nextSetting{value, fmt.Sprintf("the configuration of node %d, from which the node gets the value", p.source.ID)}
				return nil
			})
			return err
		})
		settings["port"] = nextSetting{value: strconv.Itoa(p.node.Port)} // jobRunner.configure sets it.
		return settings, err
	}
	for _, name := range names {
		s, err := p.readOwnSetting(ctx, name, p.profile.Files[autoConfFile])
		if err != nil {
			return nil, err
		}
		settings[name] = s
	}
	return settings, nil
}

// readOwnSetting reads a parameter from the node's own configuration. autoConf is its postgresql.auto.conf,
// which may exist only as a saved copy.
func (p *jobPlan) readOwnSetting(ctx context.Context, name string, autoConf []byte) (s nextSetting, err error) {
	s.file = p.configPath()
	altered := regexp.MustCompile(`(?mi)^`+name+` = '(.*)'$`).FindAllSubmatch(autoConf, -1)
	if altered != nil {
		s.file = filepath.Join(p.node.DataDirectory, autoConfFile)
	}
	switch {
	case p.facts.Target.Directory != DirMissing:
		s.value, err = p.instance.ReadSetting(ctx, name)
	case altered != nil:
		s.value = string(altered[len(altered)-1][1])
	default:
		s.value, err = p.instance.ReadOutsideSetting(ctx, p.profile.Config, p.profile.Files[startOptionsFile], name)
	}
	return s, err
}

func gatherListenFacts(ctx context.Context, p *jobPlan, settings map[string]nextSetting) (f listenFacts, err error) {
	listen := settings["listen_addresses"]
	f = listenFacts{node: p.node, file: listen.file, setting: listen.value, port: settings["port"].value, portFile: settings["port"].file}
	if f.expected, err = net.DefaultResolver.LookupNetIP(ctx, "ip", p.node.Host); err != nil {
		return f, err
	}
	for i, address := range f.expected {
		f.expected[i] = address.Unmap()
	}
	f.own, _ = host.Addresses(ctx, p.instance.Host()) // Without them, fewer mistakes are certain.
	for name := range strings.SplitSeq(listen.value, ",") {
		var found []netip.Addr
		name = strings.Trim(name, ` "`)
		switch name {
		case "":
		case "*":
			found = []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
		default:
			if found, err = host.LookupHost(ctx, p.instance.Host(), name); err != nil {
				return f, fmt.Errorf("could not look up %s on the node's host: %w", name, err)
			}
		}
		f.listens = append(f.listens, found...)
	}
	return f, nil
}

func (e *Engine) gatherLoginFacts(ctx context.Context, p *jobPlan, settings map[string]nextSetting) (f loginFacts, err error) {
	f = loginFacts{node: p.node, file: settings["hba_file"].value, ssl: slices.Contains([]string{"on", "true", "yes", "1"}, settings["ssl"].value)}
	if f.rules, err = hba.LoadOfNode(f.file, p.instance.Host().ReadFile); err != nil {
		return f, err
	}
	err = e.withConn(ctx, p.primary, func(conn *pgx.Conn) error {
		f.hasPassword = conn.Config().Password != "" || e.cfg.Monitor.PasswordFor(p.node) != ""
		if f.sources, err = queryServers(ctx, conn, p); err != nil {
			return err
		}
		return f.queryAccounts(ctx, conn)
	})
	// A node that keeps its data has served applications with this file, and is still needed for a failover.
	if p.procedure != Rebuild || p.facts.Options.Force {
		f.inUse, f.possible = nil, nil
	}
	return f, err
}

// queryServers returns the addresses from which the node will see pgherd and the other members of its fleet
// connect. conn leads to the primary.
func queryServers(ctx context.Context, conn *pgx.Conn, p *jobPlan) ([]netip.Addr, error) {
	if p.node.UsesUnixSocket() {
		return []netip.Addr{{}}, nil
	}
	var seen *netip.Addr
	var others []netip.Addr
	if err := conn.QueryRow(ctx, sql.MonitorAddresses).Scan(&seen, &others); err != nil {
		return nil, err
	}
	others = slices.DeleteFunc(others, netip.Addr.IsLoopback) // A member on the primary's host has another address elsewhere.
	local, isTCP := conn.PgConn().Conn().LocalAddr().(*net.TCPAddr)
	if seen != nil && isTCP && seen.Unmap() != local.AddrPort().Addr().Unmap() {
		return append(others, seen.Unmap()), nil // The address is translated on its way to the nodes.
	}
	route, err := new(net.Dialer).DialContext(ctx, "udp", p.node.Address()) // This only selects a route, and sends nothing.
	if err != nil {
		return nil, err
	}
	defer route.Close()
	return append(others, route.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap().WithZone("")), nil
}

// queryAccounts fills in the monitor's and the applications' accounts.
func (f *loginFacts) queryAccounts(ctx context.Context, conn *pgx.Conn) error {
	var a account
	var kind string
	rows, _ := conn.Query(ctx, sql.LoginAccounts) // The rows carry the error.
	_, err := pgx.ForEachRow(rows, []any{&kind, &a.User, &a.Database, &a.Roles}, func() error {
		switch kind {
		case "monitor":
			f.monitor = a
		case "in use":
			f.inUse = append(f.inUse, a)
		default:
			f.possible = append(f.possible, a)
		}
		a.Roles = nil
		return nil
	})
	return err
}
