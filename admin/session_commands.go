package admin

import (
	"context"
	"strconv"
	"strings"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// sessionCommands returns the commands that pgherd, like Pgpool-II, answers in a session on any
// database.
func sessionCommands(d Deps, views []view) commandTable {
	var t commandTable
	for _, v := range views {
		if strings.HasPrefix(v.name, "pool_") {
			t = append(t, v.command())
		}
	}
	return append(t, pgpoolCommands(d)...)
}

// Describe returns the encoded RowDescription or NoData for a statement that Answer would execute. All
// columns have type text, as in PostgreSQL's own SHOW. The error is a *wire.Error.
func (c *Console) Describe(user, sql string) ([]byte, error) {
	stmt, err := c.parseSessionStatement(user, sql)
	if err != nil {
		return nil, err
	}
	return describe(asText(stmt.columns), nil).Encode(nil)
}

// Answer executes a console statement for a session on an ordinary database. It returns the encoded
// NoticeResponse, DataRow and CommandComplete messages.
func (c *Console) Answer(ctx context.Context, user, sql string) ([]byte, error) {
	stmt, err := c.parseSessionStatement(user, sql)
	if err != nil {
		return nil, err
	}
	out := outbox{}
	rows, err := stmt.run(ctx, func(text string) {
		out.add((*pgproto3.NoticeResponse)(errorResponse("NOTICE", wire.NewError(sqlstate.SuccessfulCompletion, "%s", text))))
	})
	if err != nil {
		return nil, forSession(err)
	}
	for _, row := range rows {
		if err := out.addRow(row, stmt.columns, nil); err != nil {
			return nil, forSession(err)
		}
	}
	tag := stmt.tag
	if stmt.columns != nil {
		tag = "SELECT " + strconv.Itoa(len(rows))
	}
	out.add(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return out.buf, out.err
}

// parseSessionStatement parses sql, which must be exactly one of the sessionCommands, and checks that
// the user may run it.
func (c *Console) parseSessionStatement(user, sql string) (*statement, error) {
	statements, err := parser{table: c.sessionTable}.parse(sql, nil)
	switch {
	case err != nil:
		return nil, forSession(err)
	case len(statements) != 1:
		return nil, forSession(wire.NewError(sqlstate.SyntaxError, "a statement that pgherd answers itself must be the only statement in the query"))
	case !c.privilegeOf(user).covers(statements[0].privilege):
		return nil, forSession(permissionDenied(statements[0].command, user))
	}
	return &statements[0], nil
}

func asText(columns []livesql.Column) []livesql.Column {
	if columns == nil {
		return nil
	}
	var names []string
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return textColumns(names...)
}

// forSession returns err as a session on an ordinary database sends it.
func forSession(err error) *wire.Error {
	e := asSQLError(err)
	return &wire.Error{Severity: wire.SeverityError, Code: e.Code, Message: sanitize(e.Message), Detail: sanitize(e.Detail),
		Hint: sanitize(e.Hint), Position: e.Position}
}
