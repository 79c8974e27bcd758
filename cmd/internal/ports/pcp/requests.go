package pcp

import (
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const commandComplete = "CommandComplete"

// execute executes a request and returns the encoded reply.
func (c *client) execute(ctx context.Context, f frame) []byte {
	runSQL := func(sql string) ([][]string, error) { return c.server.Console.RunSQL(ctx, c.user, sql) }
	// command executes a statement whose reply is only an acknowledgment.
	command := func(reply byte, sql string) []byte {
		if _, err := runSQL(sql); err != nil {
			return appendError(nil, "ERROR", err.Error(), "")
		}
		return appendReply(nil, reply, commandComplete)
	}
	words := f.fields()
	number, err := strconv.Atoi(strings.TrimSpace(words[0]))
	if strings.IndexByte("CDdHIJjOPW", f.kind) >= 0 && err != nil {
		return appendError(nil, "ERROR", "invalid number", words[0])
	}
	switch f.kind {
	case 'A':
		return appendReply(nil, 'a', commandComplete)
	case 'C':
		return command('c', fmt.Sprintf("ATTACH NODE %d", number))
	case 'D':
		return command('d', fmt.Sprintf("DETACH NODE %d", number))
	case 'd':
		return command('d', fmt.Sprintf("DETACH NODE %d GRACEFULLY", number))
	case 'J', 'j':
		return command('d', fmt.Sprintf("PROMOTE NODE %d", number))
	case 'O':
		return command('c', fmt.Sprintf("RECOVER NODE %d", number))
	case 'T', 't':
		if f.kind == 't' && c.server.Fleet.Name != "" {
			return appendError(nil, "ERROR", "--scope=cluster is not supported for a shutdown: stop each member of the fleet separately", "")
		}
		if words[0] == "s" {
			return command('t', "SHUTDOWN WAIT_FOR_CLIENTS")
		}
		return command('t', "SHUTDOWN")
	case 'V':
		return command('v', "LOG ROTATE"+scopeClause(words[0]))
	case 'Z':
		return command('z', "RELOAD"+scopeClause(words[0]))
	case 'F':
		return nil
	case 'G':
		return command('g', "RESET CACHE")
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
	'B': {"SHOW POOL_STATUS", statusReply},
	'H': {"SHOW POOL_HEALTH_CHECK_STATS", func(_ *Server, rows [][]string, number int) []byte {
		if rows = filterByID(rows, number); len(rows) == 0 {
			return appendError(nil, "ERROR", "invalid node ID", strconv.Itoa(number))
		}
		return appendReply(nil, 'h', append([]string{commandComplete}, rows[0]...)...)
	}},
	'I': {"SELECT node_id, hostname, port, status, pg_status, lb_weight, role, pg_role, replication_delay, replication_state, replication_sync_state, last_status_change FROM pool_nodes", nodeInfoReply},
	'L': {"SHOW POOL_NODES", func(_ *Server, rows [][]string, _ int) []byte {
		return appendReply(nil, 'l', commandComplete, strconv.Itoa(len(rows)))
	}},
	'N': {"SHOW POOL_PROCESSES", func(_ *Server, rows [][]string, _ int) []byte {
		pids := []string{commandComplete, strconv.Itoa(len(rows))}
		for _, row := range rows {
			pids = append(pids, row[0])
		}
		return appendReply(nil, 'n', pids...)
	}},
	'P': {"SHOW POOL_POOLS", processInfoReply},
	'W': {membersQuery, watchdogReply},
}

// statusReply returns the name, value and description of each parameter. Only the number of parameters
// is encoded in binary.
func statusReply(_ *Server, rows [][]string, _ int) []byte {
	b := appendFrame(nil, 'b', "ArraySize\x00"+string(binary.BigEndian.AppendUint32(nil, uint32(len(rows)))))
	for _, row := range rows {
		b = appendReply(b, 'b', append([]string{"ProcessConfig"}, row...)...)
	}
	return appendReply(b, 'b', commandComplete)
}

// statuses and roles map the values in the views to Pgpool-II's numeric codes.
var (
	statuses = map[string]string{"unused": "0", "waiting": "1", "up": "2"} // Any other status is reported as down.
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

// nodeInfoReply describes one node, or all nodes if number is -1. Clients of version 4.4 and later get
// an extra field, which says that the replication delay is not a time.
func nodeInfoReply(s *Server, rows [][]string, number int) []byte {
	if number != -1 {
		if rows = filterByID(rows, number); len(rows) == 0 {
			return appendError(nil, "ERROR", "invalid node ID", strconv.Itoa(number))
		}
	}
	b := appendReply(nil, 'i', "ArraySize", strconv.Itoa(len(rows)))
	for _, row := range rows {
		r := row[1:]
		state, known := statuses[r[2]]
		if !known {
			state = "3"
		}
		quarantine := "0"
		if r[2] == "quarantine" {
			quarantine = "1"
		}
		weight, _ := strconv.ParseFloat(r[4], 64) // The console always returns a valid number.
		changed, _ := time.Parse("2006-01-02 15:04:05.999999-07", r[10])
		fields := []string{"NodeInfo", r[0], r[1], state, quarantine, r[3], fmt.Sprintf("%f", weight*(1<<31-1)), roles[r[5]], r[6]}
		if !s.Version43 {
			fields = append(fields, "0")
		}
		b = appendReply(b, 'i', append(fields, r[7], r[8], r[9], strconv.FormatInt(changed.Unix(), 10))...)
	}
	return appendReply(b, 'i', commandComplete)
}

// processInfoReply describes the process with the given ID, or all processes if pid is 0.
func processInfoReply(_ *Server, rows [][]string, pid int) []byte {
	if pid != 0 {
		rows = filterByID(rows, pid)
	}
	b := appendReply(nil, 'p', "ArraySize", strconv.Itoa(len(rows)))
	for _, row := range rows {
		b = appendReply(b, 'p', append([]string{"ProcessInfo"}, row...)...)
	}
	return appendReply(b, 'p', commandComplete)
}
