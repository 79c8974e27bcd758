package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/node/slots"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Examination looks for problems that health checks do not see, above all for those that would prevent a
// change of primary. It changes nothing.
type Examination struct {
	Nodes         []cluster.NodeState // Nodes lists the nodes to check. Those without PGUp are skipped.
	Monitor       cluster.Credentials
	Instances     func(cluster.NodeID) (Instance, error)
	Connections   int           // Connections is the most that the pools may open to a node. 0 skips that check.
	MinSessionAge time.Duration // MinSessionAge is the age from which a superuser's session is reported.

	Synchronous     bool // Synchronous is set if pgherd manages synchronous_standby_names.
	SyncWALStore    bool // SyncWALStore is wal.synchronous.
	AutoRewind      bool // AutoRewind is set if failover.auto_recover is rewind.
	ReadsOnStandbys bool // ReadsOnStandbys is routing.load_balance_mode.
	// NoFailover is set if pgherd never changes the primary, so that the preconditions of that do not matter.
	NoFailover bool
	byOthers   bool // byOthers is set if another tool starts and stops the servers.

	// checkHost returns why pgherd could not stop or start a node's server. It may be nil.
	checkHost func(context.Context, cluster.NodeID) error
	timeout   time.Duration // timeout replaces examineTimeout in tests.

	mu        sync.Mutex // mu guards the fields below.
	found     []report.Finding
	conninfos map[cluster.NodeID]string // conninfos holds each primary_conninfo, which may contain a password.
	nodeSlots map[cluster.NodeID][]cluster.Slot
	syncSlots map[cluster.NodeID]string // syncSlots holds each synchronized_standby_slots.
	clocks    map[cluster.NodeID]clockOffset
}

// examineTimeout ends a stage of the examination if no node has answered for so long.
const examineTimeout = 10 * time.Second

// Run executes all checks and returns the problems found, and the checks that could not finish. An
// unresponsive node delays it, but does not affect the results for the other nodes.
func (e *Examination) Run(ctx context.Context) []report.Finding {
	e.conninfos, e.nodeSlots, e.clocks = map[cluster.NodeID]string{}, map[cluster.NodeID][]cluster.Slot{}, map[cluster.NodeID]clockOffset{}
	e.syncSlots = map[cluster.NodeID]string{}
	e.forEachNode(ctx, e.checkNode)
	switch {
	case !e.NoFailover:
		e.forEachNode(ctx, e.checkUnit, e.checkFiles, e.checkOldDirectories, e.checkReplicationAccess, e.checkOwnLogin, e.checkHostAccess)
	case !e.byOthers: // pgherd restarts a single node too.
		e.forEachNode(ctx, e.checkUnit)
	}
	e.checkLogicalSlots()
	e.compareClocks()
	slices.SortFunc(e.found, func(a, b report.Finding) int {
		if a.Node != b.Node {
			return int(a.Node - b.Node)
		}
		return strings.Compare(a.Problem, b.Problem)
	})
	return e.found
}

// forEachNode runs the checks concurrently for all nodes that are up and have not failed to answer.
func (e *Examination) forEachNode(ctx context.Context, checks ...func(context.Context, cluster.NodeState)) {
	ctx, cancel := sleep.WhileAnswered(ctx, cmp.Or(e.timeout, examineTimeout))
	defer cancel()
	var group sync.WaitGroup
	earlier := slices.Clone(e.found)
	for _, n := range e.Nodes {
		if !n.PGUp || slices.ContainsFunc(earlier, func(c report.Finding) bool { return c.Node == n.ID && c.Unchecked && !c.Minor }) {
			continue
		}
		for _, check := range checks {
			group.Go(func() { check(ctx, n) })
		}
	}
	group.Wait()
}

// add records a problem that would make a failover fail, or that may lose data. It changes the verdict.
func (e *Examination) add(node cluster.NodeID, hint, problem string, args ...any) {
	e.addConcern(report.Finding{Node: node, Problem: fmt.Sprintf(problem, args...), Hint: hint})
}

// advise records any other problem.
func (e *Examination) advise(node cluster.NodeID, hint, problem string, args ...any) {
	e.addConcern(report.Finding{Node: node, Problem: fmt.Sprintf(problem, args...), Hint: hint, Minor: true})
}

func (e *Examination) addConcern(c report.Finding) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.found = append(e.found, c)
}

// addUnchecked records that the check of what has ended with err. That is minor if the server is down, which
// the health check reports, or if it never answers such a query, as is usual for managed services.
func (e *Examination) addUnchecked(ctx context.Context, id cluster.NodeID, what string, err error) {
	c := report.Finding{Node: id, Unchecked: true, Problem: what + ": not checked, because the node did not answer in time",
		Hint: fmt.Sprintf("See whether node %d is overloaded or hangs, and run CHECK again.", id)}
	if ctx.Err() == nil {
		c.Problem, c.Hint = what+": not checked: "+errorDetail(err), fmt.Sprintf("See the server log of node %d, and run CHECK again.", id)
		c.Minor = IsRefusedFunction(err) || classifyError(err) == decide.Refused
	}
	e.addConcern(c)
}

// sqlCheck is a check that needs a connection to the node.
type sqlCheck struct {
	what string
	run  func(context.Context, *pgx.Conn, cluster.NodeState) error
}

func (e *Examination) sqlChecks() []sqlCheck {
	checks := []sqlCheck{{"replication slots", e.checkSlots}, {"the archiver", e.checkArchiver}, {"hot_standby_feedback", e.checkFeedback},
		{"max_connections", e.checkConnectionLimit}}
	if e.NoFailover {
		return checks
	}
	return append(checks, []sqlCheck{
		{"the monitor role's password", e.checkPasswordExpiry},
		{"the right to set synchronous_standby_names", e.checkSyncNamesRight},
		{"synchronous_commit", e.checkRemoteApply},
		{"the configuration files", e.checkSettings},
		{"wal_keep_size", e.checkRewindWAL},
		{"the timeline history", e.checkHistory},
		{"the replication settings", e.readReplicationConfig},
		{"the requirements of pg_rewind", e.checkRewind},
		{"superuser sessions", e.checkSuperuserSessions},
		{"other failover tools", e.checkOtherManagers},
		{"the clock", e.readClock},
	}...)
}

// checkNode runs the SQL checks on one node. It opens a new connection, because pgherd's existing
// connections keep working even if the account can no longer log in.
func (e *Examination) checkNode(ctx context.Context, n cluster.NodeState) {
	conn, err := connect(ctx, n.Node, e.Monitor)
	if err != nil {
		if classifyError(err) != decide.Refused && ctx.Err() == nil {
			consequence := "a failover would fail"
			if e.NoFailover {
				consequence = "pgherd could not reconnect to the node"
			}
			e.add(n.ID, fmt.Sprintf("Check the monitor section of the configuration, and the role, certificates and pg_hba.conf on node %d.", n.ID),
				"could not open a new connection as %q, so %s: %s", e.Monitor.User, consequence, errorDetail(err))
		}
		e.addUnchecked(ctx, n.ID, "slots and settings", err)
		return
	}
	defer node.Close(conn)
	for _, check := range e.sqlChecks() {
		switch err := check.run(ctx, conn, n); {
		case err != nil && (conn.IsClosed() || ctx.Err() != nil):
			e.addUnchecked(ctx, n.ID, check.what+" and later checks", err)
			return
		case err != nil:
			e.addUnchecked(ctx, n.ID, check.what, err)
		}
	}
}

// minFreeSpace is the disk space that a promotion needs: two WAL segments of the default size.
const minFreeSpace = 32 << 20

// alteredSettings are the parameters that a change of primary sets with ALTER SYSTEM.
var alteredSettings = []string{"primary_conninfo", "primary_slot_name", "recovery_min_apply_delay", "synchronous_standby_names", readOnlySetting}

// checkSettings finds what would keep ALTER SYSTEM and a reload from taking effect.
func (e *Examination) checkSettings(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	var names, errs []string
	if err := conn.QueryRow(ctx, sql.CommandLineSettings, alteredSettings).Scan(&names); err != nil {
		return err
	}
	if len(names) > 0 {
		e.add(n.ID, "Move the setting to postgresql.conf or postgresql.auto.conf, and restart the server.",
			"the server's command line sets %s, so a failover could not change it", strings.Join(names, " and "))
	}
	if err := conn.QueryRow(ctx, sql.ConfigurationErrors).Scan(&errs); err != nil && !privilege.IsDenied(err) {
		return err
	}
	if len(errs) > 0 {
		e.add(n.ID, "Correct the file. The view pg_file_settings lists all errors.",
			"the server's configuration has an error, so it would ignore the reload that a failover needs: %s", errs[0])
	}
	return nil
}

func (e *Examination) checkPasswordExpiry(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	var soon bool
	var until string
	err := conn.QueryRow(ctx, sql.PasswordExpiry).Scan(&soon, &until)
	if soon && n.Role == cluster.Primary {
		e.advise(n.ID, "Run ALTER ROLE ... VALID UNTIL with 'infinity' or a later date.", "the password of %q expires on %s", e.Monitor.User, until)
	}
	return err
}

func (e *Examination) checkConnectionLimit(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if e.Connections == 0 {
		return nil
	}
	var limit int
	err := conn.QueryRow(ctx, sql.OrdinaryConnections).Scan(&limit)
	if err == nil && e.Connections > limit {
		e.addConcern(report.ConnectionShortage(n.ID, e.Connections, limit))
	}
	return err
}

func (e *Examination) readReplicationConfig(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	text, err := currentConninfo(ctx, conn)
	if err != nil {
		text = "" // The role may not read the setting. The privilege check reports that.
	}
	nodeSlots, err := slots.Read(ctx, conn)
	var awaited string
	if err == nil {
		err = conn.QueryRow(ctx, sql.SynchronizedStandbySlots).Scan(&awaited)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.conninfos[n.ID] = text
	if err == nil {
		e.nodeSlots[n.ID], e.syncSlots[n.ID] = nodeSlots, awaited
	}
	return err
}

// checkLogicalSlots checks that logical slots would survive a change of primary, and that logical
// replication would still wait for the standbys.
func (e *Examination) checkLogicalSlots() {
	for _, p := range e.Nodes {
		for _, n := range e.Nodes {
			nodeSlots, asked := e.nodeSlots[n.ID]
			if p.Role != cluster.Primary || n.Role != cluster.Standby || !asked {
				continue
			}
			if e.syncSlots[p.ID] != "" && e.syncSlots[n.ID] == "" {
				e.advise(n.ID, fmt.Sprintf("Set synchronized_standby_slots on this node as on node %d. After a promotion, pgherd "+
					"adjusts it to the existing slots.", p.ID),
					"logical replication would no longer wait for standbys if this node became the primary")
			}
			if names := cluster.MissingLogicalSlots(e.nodeSlots[p.ID], nodeSlots); len(names) > 0 {
				e.advise(n.ID, "On PostgreSQL 17 or later, create the slots with failover = true, and set sync_replication_slots "+
					"on the standbys, with dbname in primary_conninfo. On older versions, recreate the slots after the "+
					"promotion and copy the subscribers' tables again.",
					"logical slots of node %d are missing on this node, and would be lost if it became the primary: %s", p.ID, strings.Join(names, ", "))
			}
		}
	}
}

// checkSuperuserSessions reports sessions that the monitor's role cannot terminate. They block the
// demotion of a primary that pgherd cannot stop.
func (e *Examination) checkSuperuserSessions(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	if n.Role != cluster.Primary || n.Access.CanStop() {
		return nil
	}
	users, err := protectedSuperusers(ctx, conn, e.MinSessionAge)
	if len(users) > 0 {
		e.advise(n.ID, fmt.Sprintf("Have applications log in as ordinary users, or configure access for node %d.", n.ID),
			"PROMOTE will be refused while superusers have sessions that %q cannot terminate: %s", e.Monitor.User, strings.Join(users, ", "))
	}
	return err
}

// checkOtherManagers detects other failover managers by their sessions' names. Patroni's names begin
// with its own, and repmgr uses its own unless it is configured otherwise.
func (e *Examination) checkOtherManagers(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	var names []string
	err := conn.QueryRow(ctx, sql.OtherManagers).Scan(&names)
	if len(names) > 0 {
		e.add(n.ID, "Stop it on every host before pgherd handles failovers. Patroni leaves the servers running after patronictl pause.",
			"%s also manages this node, and may promote, stop or restart it in conflict with pgherd", strings.Join(names, " and "))
	}
	return err
}

// clockOffset bounds how far a node's clock is ahead of pgherd's. It is a range because the node read
// its clock at an unknown point of the round trip.
type clockOffset struct{ min, max time.Duration }

func (e *Examination) readClock(ctx context.Context, conn *pgx.Conn, n cluster.NodeState) error {
	var nodeTime time.Time
	asked := time.Now()
	err := conn.QueryRow(ctx, sql.Clock).Scan(&nodeTime)
	answered := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if err == nil {
		e.clocks[n.ID] = clockOffset{nodeTime.Sub(answered), nodeTime.Sub(asked)}
	}
	return err
}

// maxClockSkew is how much the clocks of two nodes may differ.
const maxClockSkew = time.Second

// compareClocks reports standbys whose clock differs from the primary's. A read on a standby may
// compare the standby's time with timestamps that the primary wrote.
func (e *Examination) compareClocks() {
	for _, p := range e.Nodes {
		for _, n := range e.Nodes {
			primaryOffset, known := e.clocks[p.ID]
			nodeOffset, answered := e.clocks[n.ID]
			if p.Role != cluster.Primary || !known || !answered {
				continue
			}
			skew, direction := primaryOffset.min-nodeOffset.max, "behind"
			if ahead := nodeOffset.min - primaryOffset.max; ahead > skew {
				skew, direction = ahead, "ahead of"
			}
			if skew > maxClockSkew {
				e.advise(n.ID, "Synchronize the hosts' clocks with NTP.", "this node's clock is %v %s that of node %d, the "+
					"primary, so now() differs between them",
					skew.Round(time.Second), direction, p.ID)
			}
		}
	}
}

// checkReplicationAccess tests whether the other nodes could stream from a standby if it were promoted.
// It uses each node's replication account, and connects from that node's host if pgherd has access to
// it.
func (e *Examination) checkReplicationAccess(ctx context.Context, to cluster.NodeState) {
	if to.Role != cluster.Standby {
		return
	}
	tried := map[string]bool{}
	for _, n := range e.Nodes {
		e.mu.Lock()
		old, known := e.conninfos[n.ID]
		e.mu.Unlock()
		if n.ID == to.ID || !known {
			continue
		}
		text, err := host.ForPeers(ctx, to).RepointConninfo(old, n.Node, e.Monitor)
		if err != nil || tried[text] {
			continue
		}
		info, _ := cluster.ParseConninfo(text) // RepointConninfo produced text, so it parses.
		if !n.Access.HasHostAccess() {
			tried[text] = true
		}
		switch err := e.tryReplication(ctx, n, info); {
		case ctx.Err() != nil:
			e.addUnchecked(ctx, to.ID, "replication logins from the other nodes", err)
			return
		case errors.Is(err, errOtherHost):
			e.addConcern(report.Finding{Node: to.ID, Unchecked: true, Minor: true,
				Problem: fmt.Sprintf("replication logins from the other nodes as %q: not checked, because %s", info.Get("user"), err),
				Hint:    fmt.Sprintf("Make sure that pg_hba.conf on node %d allows them, or configure access for the nodes.", to.ID)})
		case err != nil:
			e.add(to.ID, fmt.Sprintf("Allow replication connections from the other nodes in pg_hba.conf on node %d, as on the "+
				"primary, and reload it.", to.ID),
				"node %d could not stream from this node as %q if this node became the primary: %s", n.ID, info.Get("user"), err)
		}
	}
}

// checkOwnLogin tests whether a standby could connect to its upstream again. Its stream outlasts a change of the password
// or of pg_hba.conf.
func (e *Examination) checkOwnLogin(ctx context.Context, n cluster.NodeState) {
	e.mu.Lock()
	text := e.conninfos[n.ID]
	e.mu.Unlock()
	info, err := cluster.ParseConninfo(text)
	i := slices.IndexFunc(e.Nodes, func(from cluster.NodeState) bool { return from.ID == n.Upstream && from.PGUp })
	if err != nil || len(info) == 0 || n.Role != cluster.Standby || n.ReplicationState == "" || i < 0 {
		return
	}
	if !n.Access.HasHostAccess() { // The standby's address for its upstream may not work on pgherd's host.
		info = e.Nodes[i].WithAddress(info)
	}
	switch err := e.tryReplication(ctx, n, info); {
	case ctx.Err() != nil:
		e.addUnchecked(ctx, n.ID, "its replication login", err)
	case err == nil, errors.Is(err, errOtherHost):
	case strings.Contains(err.Error(), "max_wal_senders"): // The standby's own sender would be free by then.
	default:
		e.add(n.ID, fmt.Sprintf("Correct the password in primary_conninfo or the password file on node %d, or the role and "+
			"pg_hba.conf on node %d.", n.ID, n.Upstream),
			"this node could not log in to node %d as %q again, so it would not stream after a restart: %s", n.Upstream, info.Get("user"), err)
	}
}

// psqlRefused is psql's exit status when it could not connect.
const psqlRefused = 2

// tryReplication opens a replication connection as node n would.
func (e *Examination) tryReplication(ctx context.Context, n cluster.NodeState, info cluster.Conninfo) error {
	if n.Access.HasHostAccess() {
		if i, err := e.Instances(n.ID); err == nil {
			err := i.TryReplication(ctx, info)
			if refused, ok := errors.AsType[*host.ExitError](err); ok && refused.Code == psqlRefused && ctx.Err() == nil {
				return errors.New(errorDetail(err))
			}
			return nil // The login succeeded or could not be tested.
		}
	}
	return e.tryReplicationLocally(ctx, n, info)
}

// errOtherHost means that a refusal says nothing about a login from a node's host.
var errOtherHost = errors.New("pgherd can test them only from its own host, which pg_hba.conf does not admit")

// tryReplicationLocally tests the login of node n from pgherd's host. It is less conclusive, because that
// host may have another address, and files such as a password file are not available.
func (e *Examination) tryReplicationLocally(ctx context.Context, n cluster.NodeState, info cluster.Conninfo) error {
	var own cluster.Conninfo
	for _, key := range []string{"host", "port", "user", "password", "sslmode"} {
		own = own.With(key, info.Get(key))
	}
	conn, err := node.Dial(ctx, own.With("dbname", "replication").With("replication", "true").String(), nil)
	if err == nil {
		return conn.Close(ctx)
	}
	switch refused, ok := errors.AsType[*pgconn.PgError](err); {
	case !ok:
	case refused.Code == sqlstate.InvalidPassword && info.Get("password") != "":
		return errors.New(errorDetail(err))
	case refused.Code != sqlstate.InvalidAuthorization:
	case refused.Routine == "ClientAuthentication" && !namesHost(ctx, refused.Message, n.Host):
		return errOtherHost
	default:
		return errors.New(errorDetail(err))
	}
	return nil
}

// namesHost reports whether a refusal by pg_hba.conf, which quotes the client's address, is about this host.
func namesHost(ctx context.Context, refusal, host string) bool {
	addresses, _ := net.DefaultResolver.LookupHost(ctx, host) // A name that is unknown here matches nothing.
	return slices.ContainsFunc(addresses, func(address string) bool { return strings.Contains(refusal, `"`+address+`"`) })
}
