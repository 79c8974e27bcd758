package pcp

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

const commandComplete = "CommandComplete"

// smartShutdown is how pcp_stop_pgpool sends --mode=smart.
const smartShutdown = "s"

// execute executes a request and returns the encoded reply.
func (c *client) execute(ctx context.Context, f frame) []byte {
	runSQL := func(sql string) ([][]string, error) {
		return c.server.Console.RunSQL(ctx, c.user, c.conn.RemoteAddr().String(), sql)
	}
	// command executes a statement whose reply is only an acknowledgment.
	command := func(reply byte, sql string) []byte {
		if _, err := runSQL(sql); err != nil {
			return appendError(nil, "ERROR", err.Error(), "")
		}
		return appendReply(nil, reply, commandComplete)
	}
	words := f.fields()
	number, err := strconv.Atoi(strings.TrimSpace(words[0]))
	if takesNumber(f.kind) && err != nil {
		return appendError(nil, "ERROR", "invalid number", words[0])
	}
	switch f.kind {
	case requestSetParameter:
		return appendReply(nil, replyParameterSet, commandComplete)
	case requestAttachNode:
		return command(replyNodeAdded, fmt.Sprintf("ATTACH NODE %d", number))
	case requestDetachNode:
		return command(replyNodeChanged, fmt.Sprintf("DETACH NODE %d", number))
	case requestDetachNodeGracefully:
		return command(replyNodeChanged, fmt.Sprintf("DETACH NODE %d GRACEFULLY", number))
	case requestPromoteNode, requestPromoteNodeGracefully:
		return command(replyNodeChanged, fmt.Sprintf("PROMOTE NODE %d", number))
	case requestRecoverNode:
		return command(replyNodeAdded, fmt.Sprintf("RECOVER NODE %d", number))
	case requestShutDown, requestShutDownCluster:
		if f.kind == requestShutDownCluster && c.server.Fleet.Name != "" {
			return appendError(nil, "ERROR", "--scope=cluster is not supported for a shutdown: stop each member of the fleet separately", "")
		}
		if words[0] == smartShutdown {
			return command(replyShutDown, "SHUTDOWN WAIT_FOR_CLIENTS")
		}
		return command(replyShutDown, "SHUTDOWN")
	case requestRotateLog:
		return command(replyLogRotated, "LOG ROTATE"+scopeClause(words[0]))
	case requestReloadConfig:
		return command(replyReloaded, "RELOAD"+scopeClause(words[0]))
	case requestFailover:
		return nil
	case requestInvalidateCache:
		return command(replyCacheInvalidated, "RESET CACHE")
	}
	request, known := infoRequests[f.kind]
	if !known {
		return appendError(nil, "FATAL", "unknown request", string(f.kind))
	}
	rows, err := runSQL(request.sql)
	if err != nil {
		return appendError(nil, "ERROR", err.Error(), "")
	}
	return request.reply(c.server, rows, number)
}

// scopeClause translates the argument of --scope to SQL. The pcp_* programs send only its first letter.
func scopeClause(word string) string {
	if strings.HasPrefix(word, "c") {
		return " ON ALL MEMBERS"
	}
	return ""
}

// infoRequest is a request that is answered from the rows of a console query.
type infoRequest struct {
	sql   string
	reply func(s *Server, rows [][]string, number int) []byte
}

var infoRequests = map[byte]infoRequest{
	requestPoolStatus: {"SHOW POOL_STATUS", statusReply},
	requestHealthCheckStats: {"SHOW POOL_HEALTH_CHECK_STATS", func(_ *Server, rows [][]string, number int) []byte {
		rows = filterByID(rows, number)
		if len(rows) == 0 {
			return appendError(nil, "ERROR", "invalid node ID", strconv.Itoa(number))
		}
		return appendReply(nil, replyHealthCheckStats, append([]string{commandComplete}, rows[0]...)...)
	}},
	requestNodeInfo: {nodeInfoQuery, nodeInfoReply},
	requestNodeCount: {"SHOW POOL_NODES", func(_ *Server, rows [][]string, _ int) []byte {
		return appendReply(nil, replyNodeCount, commandComplete, strconv.Itoa(len(rows)))
	}},
	requestProcessCount: {"SHOW POOL_PROCESSES", func(_ *Server, rows [][]string, _ int) []byte {
		pids := []string{commandComplete, strconv.Itoa(len(rows))}
		for _, row := range withShortIDs(rows) {
			pids = append(pids, row[0])
		}
		return appendReply(nil, replyProcessCount, pids...)
	}},
	requestProcessInfo:  {"SHOW POOL_POOLS", processInfoReply},
	requestWatchdogInfo: {membersQuery, watchdogReply},
}

// statusReply returns the name, value and description of each parameter. Only the number of parameters
// is encoded in binary.
func statusReply(_ *Server, rows [][]string, _ int) []byte {
	b := appendFrame(nil, replyPoolStatus, "ArraySize\x00"+string(binary.BigEndian.AppendUint32(nil, uint32(len(rows)))))
	for _, row := range rows {
		b = appendReply(b, replyPoolStatus, append([]string{"ProcessConfig"}, row...)...)
	}
	return appendReply(b, replyPoolStatus, commandComplete)
}

// statuses and roles map the values in the views to Pgpool-II's numeric codes.
var (
	statuses = map[string]string{"unused": "0", "waiting": "1", "up": "2", "down": "3"} // Any other status is reported as down.
	roles    = map[string]string{"primary": "2", "standby": "3"}
)

// filterByID returns the rows whose first column is number.
func filterByID(rows [][]string, number int) (matches [][]string) {
	for _, row := range rows {
		if row[0] == strconv.Itoa(number) {
			matches = append(matches, row)
		}
	}
	return matches
}

const nodeInfoQuery = "SELECT node_id, hostname, port, status, pg_status, lb_weight, role, pg_role, " +
	"replication_delay, replication_state, replication_sync_state, last_status_change FROM pool_nodes"

// These are the columns of nodeInfoQuery after node_id.
const (
	columnHostname = 1 + iota
	columnPort
	columnStatus
	columnPGStatus
	columnWeight
	columnRole
	columnPGRole
	columnDelay
	columnReplicationState
	columnSyncState
	columnLastChange
)

// weightScale is RAND_MAX, by which the pcp_* programs divide a weight.
const weightScale = 1<<31 - 1

// nodeInfoReply describes one node, or all nodes if number is -1. Clients of version 4.4 and later get
// an extra field, which says that the replication delay is not a time.
func nodeInfoReply(s *Server, rows [][]string, number int) []byte {
	if number != -1 {
		rows = filterByID(rows, number)
		if len(rows) == 0 {
			return appendError(nil, "ERROR", "invalid node ID", strconv.Itoa(number))
		}
	}
	b := appendReply(nil, replyNodeInfo, "ArraySize", strconv.Itoa(len(rows)))
	for _, row := range rows {
		state, known := statuses[row[columnStatus]]
		if !known {
			state = statuses["down"]
		}
		quarantine := "0"
		if row[columnStatus] == "quarantine" {
			quarantine = "1"
		}
		weight, _ := strconv.ParseFloat(row[columnWeight], 64) // The console always returns a valid number.
		changed, _ := time.Parse("2006-01-02 15:04:05.999999-07", row[columnLastChange])
		fields := []string{"NodeInfo", row[columnHostname], row[columnPort], state, quarantine, row[columnPGStatus],
			fmt.Sprintf("%f", weight*weightScale), roles[row[columnRole]], row[columnPGRole]}
		if !s.Version43 {
			fields = append(fields, "0")
		}
		b = appendReply(b, replyNodeInfo, append(fields, row[columnDelay], row[columnReplicationState], row[columnSyncState], strconv.FormatInt(changed.Unix(), 10))...)
	}
	return appendReply(b, replyNodeInfo, commandComplete)
}

// processInfoReply describes the process with the given ID, or all processes if pid is 0.
func processInfoReply(_ *Server, rows [][]string, pid int) []byte {
	rows = withShortIDs(rows)
	if pid != 0 {
		rows = filterByID(rows, pid)
	}
	b := appendReply(nil, replyProcessInfo, "ArraySize", strconv.Itoa(len(rows)))
	for _, row := range rows {
		b = appendReply(b, replyProcessInfo, append([]string{"ProcessInfo"}, row...)...)
	}
	return appendReply(b, replyProcessInfo, commandComplete)
}

// withShortIDs removes a fleet member's range from the client IDs in the first column, because the pcp programs keep
// a process ID in 32 bits.
func withShortIDs(rows [][]string) [][]string {
	for _, row := range rows {
		if id, err := strconv.ParseUint(row[0], 10, 64); err == nil && id > math.MaxInt32 {
			row[0] = strconv.FormatUint(id%report.ClientIDRange, 10)
		}
	}
	return rows
}
