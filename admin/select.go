package admin

import (
	"strings"

	"github.com/pgherd/pgherd/admin/internal/livesql"
)

// queryHelpEntries returns the HELP entries for SELECT and COPY. The parser handles these statements
// itself, so the entries are never executed.
func queryHelpEntries() commandTable {
	refuse := func(a *args) (runFunc, error) { return nil, a.fail() }
	return commandTable{
		{words: []string{"SELECT"}, usage: "...", privilege: privilegeStats, parse: refuse,
			help: "query the views as tables, in PostgreSQL's SQL; \\d lists them, and \\d pool_nodes shows the columns of one"},
		{words: []string{"COPY"}, usage: "view | (SELECT ...) TO STDOUT [WITH (...)]", privilege: privilegeStats, parse: refuse,
			help: "output the rows of a view or query as text or CSV"},
	}
}

// selectParser returns the function that parses a session's SELECT statements. A query that reads a
// view requires privilegeStats. Every user may run other queries, such as SELECT 1.
func (c *Console) selectParser(env livesql.Env) func(sql string, declared []uint32) (statement, error) {
	return func(sql string, declared []uint32) (statement, error) {
		q, err := c.catalog.Prepare(sql, declared, env)
		if err != nil {
			return statement{}, asSQLError(err)
		}
		stmt := queryStatement("SELECT", q)
		stmt.columns = q.Columns
		if stmt.columns == nil {
			stmt.columns = []livesql.Column{}
		}
		return stmt, nil
	}
}

// copyParser is like selectParser for COPY ... TO STDOUT.
func (c *Console) copyParser(env livesql.Env) func(sql string) (statement, error) {
	return func(sql string) (statement, error) {
		q, err := c.catalog.PrepareCopy(sql, env)
		if err != nil {
			return statement{}, asSQLError(err)
		}
		stmt := queryStatement("COPY", q.Query)
		stmt.copy = q
		return stmt, nil
	}
}

// queryStatement returns a statement for q, with the privilege that the views it reads require.
func queryStatement(word string, q *livesql.Query) statement {
	cmd := &command{words: []string{word}, privilege: privilegeNone}
	if len(q.Reads) > 0 {
		cmd.privilege = privilegeStats
		cmd.words = []string{word, "FROM", strings.Join(q.Reads, ", ")}
	}
	return statement{command: cmd, text: cmd.name(), query: q}
}

// env returns the session information that a session's queries can access.
func (c *Console) env(s Session, account *livesql.Account) livesql.Env {
	env := livesql.Env{Account: account, User: s.User, Database: s.Database, Settings: map[string]string{}}
	for name, value := range sessionSettings(s.Params) {
		env.Settings[strings.ToLower(name)] = value
	}
	number, _, _ := strings.Cut(env.Settings["server_version"], " ")
	env.Version = "pgherd " + c.version + " (compatible with PostgreSQL " + number + ")" // SQLAlchemy looks for this number.
	return env
}
