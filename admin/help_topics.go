package admin

import (
	"cmp"
	"strings"
)

// These are the headings of HELP.
const (
	topicNodes      = "Nodes and failover"
	topicStatements = "Statements"
	topicClients    = "Clients and pools"
	topicProcess    = "Configuration and process"
	topicFleet      = "Fleet"
	topicQueries    = "Queries"
	topicOwnViews   = "Views (SHOW name)"
	topicOtherViews = "PgBouncer's views (SHOW name)"
	topicOther      = "Other commands"
)

// helpTopics returns the headings in the order in which HELP shows them.
func helpTopics() []string {
	return []string{topicNodes, topicStatements, topicClients, topicProcess, topicFleet, topicQueries, topicOwnViews, topicOtherViews, topicOther}
}

// helpEntry is what HELP knows about a command beyond its own description.
type helpEntry struct {
	topic   string
	example string // example is "" if the command's name is all that it takes.
}

// helpEntries returns the entries of all commands except the views, by name.
func helpEntries() map[string]helpEntry {
	const id = "'5f3a9c0e12b47d68'"
	return map[string]helpEntry{
		"CHECK":                   {topicNodes, ""},
		"PROMOTE NODE":            {topicNodes, "PROMOTE NODE 1"},
		"ATTACH NODE":             {topicNodes, "ATTACH NODE 2"},
		"DETACH NODE":             {topicNodes, "DETACH NODE 2 GRACEFULLY"},
		"RESTART NODE":            {topicNodes, "RESTART NODE 2"},
		"RESTART CLUSTER":         {topicNodes, "RESTART CLUSTER ALL SWITCHOVER"},
		"EXPLAIN RESTART CLUSTER": {topicNodes, ""},
		"ALTER SYSTEM SET":        {topicNodes, "ALTER SYSTEM SET max_connections = 400"},
		"ALTER SYSTEM RESET":      {topicNodes, "ALTER SYSTEM RESET work_mem"},
		"RECOVER NODE":            {topicNodes, "RECOVER NODE 2 REBUILD WITH (max_rate = '50MB')"},
		"WAIT JOB":                {topicNodes, "WAIT JOB 482913"},
		"CANCEL JOB":              {topicNodes, "CANCEL JOB 482913"},
		"KILL RECOVERY":           {topicNodes, "KILL RECOVERY 2"},
		"EXPLAIN RECOVER NODE":    {topicNodes, "EXPLAIN RECOVER NODE 2"},
		"EXPLAIN PROMOTE NODE":    {topicNodes, "EXPLAIN PROMOTE NODE 1"},
		"EXPLAIN ATTACH NODE":     {topicNodes, "EXPLAIN ATTACH NODE 2"},
		"EXPLAIN DETACH NODE":     {topicNodes, "EXPLAIN DETACH NODE 2"},
		"EXPLAIN RESTART NODE":    {topicNodes, "EXPLAIN RESTART NODE 2"},
		"START UPGRADE":           {topicNodes, ""},
		"EXPLAIN START UPGRADE":   {topicNodes, ""},
		"FINISH UPGRADE":          {topicNodes, "FINISH UPGRADE"},
		"CANCEL UPGRADE":          {topicNodes, "CANCEL UPGRADE"},
		"PAUSE FAILOVER":          {topicNodes, ""},
		"RESUME FAILOVER":         {topicNodes, ""},

		"DUMP DIAGNOSTICS": {topicProcess, ""},

		"BLOCK STATEMENT":   {topicStatements, "BLOCK STATEMENT " + id + " FOR '10min'"},
		"LIMIT STATEMENT":   {topicStatements, "LIMIT STATEMENT " + id + " TO 2"},
		"UNBLOCK STATEMENT": {topicStatements, "UNBLOCK STATEMENT " + id},
		"CANCEL STATEMENT":  {topicStatements, "CANCEL STATEMENT " + id},
		"RESET CACHE":       {topicStatements, ""},
		"RESET STATEMENTS":  {topicStatements, ""},
		"EXPLAIN ROUTE":     {topicStatements, "EXPLAIN ROUTE SELECT * FROM orders"},

		"PAUSE":             {topicClients, "PAUSE app"},
		"RESUME":            {topicClients, "RESUME app"},
		"DISABLE":           {topicClients, "DISABLE app"},
		"ENABLE":            {topicClients, "ENABLE app"},
		"SUSPEND":           {topicClients, "SUSPEND app"},
		"KILL":              {topicClients, "KILL app"},
		"KILL CLIENT":       {topicClients, "KILL CLIENT 42"},
		"KILL_CLIENT":       {topicClients, "KILL_CLIENT 42"},
		"TERMINATE BACKEND": {topicClients, "TERMINATE BACKEND 4711 ON NODE 0"},
		"RECONNECT":         {topicClients, "RECONNECT app ON ALL MEMBERS"},
		"WAIT_CLOSE":        {topicClients, "WAIT_CLOSE app"},

		"SHOW":       {topicProcess, "SHOW pool.size"},
		"RESET":      {topicProcess, "RESET pool.size"},
		"SET":        {topicProcess, "SET pool.size = 30"},
		"RELOAD":     {topicProcess, ""},
		"LOG ROTATE": {topicProcess, ""},
		"SHUTDOWN":   {topicProcess, "SHUTDOWN WAIT_FOR_SERVERS"},

		"ADD MEMBER":    {topicFleet, "ADD MEMBER c '10.0.0.7:9998'"},
		"REMOVE MEMBER": {topicFleet, "REMOVE MEMBER c"},

		"SELECT": {topicQueries, "SELECT id, query FROM pool_statements ORDER BY running DESC"},
		"COPY":   {topicQueries, "COPY pool_nodes TO STDOUT WITH (FORMAT csv, HEADER)"},

		"PGPOOL SHOW":  {topicOther, "PGPOOL SHOW health_check"},
		"PGPOOL SET":   {topicOther, "PGPOOL SET client_idle_limit TO 60"},
		"PGPOOL RESET": {topicOther, "PGPOOL RESET ALL"},
		"HELP":         {topicOther, "HELP PROMOTE"},
	}
}

// topic returns the heading under which HELP lists the command, and the name that it lists.
func (c *command) topic() (topic, name string) {
	view, isView := strings.CutPrefix(c.name(), "SHOW ")
	switch {
	case isView && strings.HasPrefix(view, "POOL_"):
		return topicOwnViews, view
	case isView:
		return topicOtherViews, view
	case c.name() == "SHOW":
		return topicProcess, c.syntax()
	}
	return cmp.Or(helpEntries()[c.name()].topic, topicOther), c.name()
}

func (c *command) example() string { return cmp.Or(helpEntries()[c.name()].example, c.name()) }
