package admin

import (
	"context"
	"strconv"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// flushSize is how many bytes of rows are written at a time.
const flushSize = 64 << 10

// maxObjects limits the number of prepared statements, and the number of portals, in one session.
const maxObjects = 1000

// prepared is a prepared statement. Its statement is nil for an empty query.
type prepared struct {
	*statement
	parameters []uint32 // parameters has the type OIDs. Commands ignore the parameters that were declared.
	size       int
	sql        string   // sql is the text of the statement.
	parsedFor  *Console // parsedFor is the console of the cluster that was selected when sql was parsed.
}

// columns returns the columns of the result, or nil if there is no result.
func (p *prepared) columns() []livesql.Column {
	if p.statement == nil {
		return nil
	}
	return p.statement.columns
}

// portalState says whether a portal's statement has been executed.
type portalState int

const (
	portalFresh portalState = iota // portalFresh means that the statement has not been executed yet.
	portalRan                      // portalRan means that the statement was executed. Rows may remain to be sent.
)

type portal struct {
	*prepared
	formats []int16
	args    []any
	state   portalState
	rows    [][]any // rows holds the rows that have not been sent yet.

	statementName string // statementName is the name of the prepared statement.
	size          int    // size is the memory that the arguments use.
	rowsSize      int    // rowsSize is the memory that the session's account is charged for rows.
}

// query answers a simple Query. It executes the statements in order and stops at the first error.
func (s *session) query(ctx context.Context, sql string) error {
	delete(s.statements, "")
	delete(s.portals, "")
	statements, err := s.parser.parse(sql, nil)
	parsedFor := s.selected
	if err != nil {
		return err
	}
	if len(statements) == 0 {
		s.out.add(&pgproto3.EmptyQueryResponse{})
	}
	for i := range statements {
		if parsedFor != s.selected { // An earlier statement has selected another cluster.
			if statements, err = s.parser.parse(sql, nil); err != nil {
				return err
			}
			parsedFor = s.selected
		}
		s.moreStatements = i < len(statements)-1
		p := &portal{prepared: &prepared{statement: &statements[i]}}
		if err := s.execute(ctx, p, 0, sendDescription); err != nil {
			return err
		}
		s.account.Release(p.rowsSize)
	}
	return nil
}

func (s *session) handleExtended(ctx context.Context, m pgproto3.FrontendMessage) error {
	switch m := m.(type) {
	case *pgproto3.Parse:
		return s.parse(m)
	case *pgproto3.Bind:
		return s.bind(m)
	case *pgproto3.Describe:
		return s.describe(m)
	case *pgproto3.Execute:
		p, err := findObject(s.portals, m.Portal, "portal", sqlstate.InvalidCursorName)
		if err != nil {
			return err
		}
		err = s.execute(ctx, p, int(int32(m.MaxRows)), omitDescription)
		// The rows of SHOW are charged only if they remain in the portal.
		if err == nil && len(p.rows) > 0 && p.rowsSize == 0 {
			p.rowsSize = livesql.SizeOf(p.rows)
			err = s.reserve(p.rowsSize)
		}
		if err != nil || len(p.rows) == 0 {
			p.rows, p.rowsSize = nil, 0
		}
		return err
	case *pgproto3.Close:
		return s.close(m)
	}
	return protocolViolation("unexpected message %T", m)
}

func (s *session) parse(m *pgproto3.Parse) error {
	if _, exists := s.statements[m.Name]; exists && m.Name != "" {
		return wire.NewError(sqlstate.DuplicatePreparedStatement, "prepared statement %q already exists", m.Name)
	}
	statements, err := s.parser.parse(m.Query, m.ParameterOIDs)
	if err != nil {
		return err
	}
	stmt := &prepared{sql: m.Query, parsedFor: s.selected, parameters: m.ParameterOIDs, size: len(m.Name) + len(m.Query) + 4*len(m.ParameterOIDs)}
	if err := s.reserve(stmt.size); err != nil {
		return err
	}
	switch len(statements) {
	case 0:
	case 1:
		stmt.statement = &statements[0]
		if list := stmt.statement.parameters(); list != nil {
			stmt.parameters = list
		}
		if q := stmt.query; q != nil {
			stmt.size += q.Size + 4*len(q.Params)
		}
	default:
		return wire.NewError(sqlstate.SyntaxError, "cannot insert multiple commands into a prepared statement")
	}
	if err := storeObject(s.statements, m.Name, stmt, "prepared statements"); err != nil {
		return err
	}
	s.out.add(&pgproto3.ParseComplete{})
	return nil
}

func (s *session) bind(m *pgproto3.Bind) error {
	stmt, err := findObject(s.statements, m.PreparedStatement, "prepared statement", sqlstate.InvalidStatementName)
	if err != nil {
		return err
	}
	if stmt, err = s.forSelectedCluster(stmt); err != nil {
		return err
	}
	if _, exists := s.portals[m.DestinationPortal]; exists && m.DestinationPortal != "" {
		return wire.NewError(sqlstate.DuplicateCursor, "portal %q already exists", m.DestinationPortal)
	}
	if len(m.Parameters) != len(stmt.parameters) {
		return protocolViolation("bind message supplies %d parameters, but the statement requires %d",
			len(m.Parameters), len(stmt.parameters))
	}
	if err := checkFormats(m.ResultFormatCodes, len(stmt.columns())); err != nil {
		return err
	}
	var args []any
	if stmt.statement != nil && stmt.query != nil {
		if args, err = bindArgs(stmt.parameters, m); err != nil {
			return err
		}
	}
	p := &portal{prepared: stmt, formats: m.ResultFormatCodes, args: args, statementName: m.PreparedStatement,
		size: len(m.DestinationPortal) + livesql.SizeOf([][]any{args})}
	if err := s.reserve(p.size); err != nil {
		return err
	}
	if err := storeObject(s.portals, m.DestinationPortal, p, "portals"); err != nil {
		return err
	}
	s.out.add(&pgproto3.BindComplete{})
	return nil
}

func (s *session) describe(m *pgproto3.Describe) error {
	if m.ObjectType == 'P' {
		p, err := findObject(s.portals, m.Name, "portal", sqlstate.InvalidCursorName)
		if err != nil {
			return err
		}
		s.out.add(describe(p.columns(), p.formats))
		return nil
	}
	stmt, err := findObject(s.statements, m.Name, "prepared statement", sqlstate.InvalidStatementName)
	if err != nil {
		return err
	}
	s.out.add(&pgproto3.ParameterDescription{ParameterOIDs: stmt.parameters})
	s.out.add(describe(stmt.columns(), nil))
	return nil
}

func (s *session) close(m *pgproto3.Close) error {
	if m.ObjectType == 'P' {
		delete(s.portals, m.Name)
	} else {
		delete(s.statements, m.Name)
	}
	s.out.add(&pgproto3.CloseComplete{})
	return nil
}

// describeMode says whether execute sends a RowDescription. A simple Query needs one, because it has no
// Describe message.
type describeMode int

const (
	omitDescription describeMode = iota
	sendDescription
)

// execute runs the portal's statement if it has not run yet, and sends up to limit rows. It sends all
// rows if limit is not positive.
func (s *session) execute(ctx context.Context, p *portal, limit int, a describeMode) error {
	if p.statement == nil {
		s.out.add(&pgproto3.EmptyQueryResponse{})
		return nil
	}
	if p.state == portalRan && p.columns() == nil {
		return wire.NewError(sqlstate.NotInPrerequisiteState, "%s was already executed in this portal; bind it again", p.name())
	}
	if p.state == portalFresh {
		p.state = portalRan
		rows, err := s.run(ctx, p.statement, p.args)
		if err != nil {
			return err
		}
		p.rows = rows
		if p.query != nil {
			p.rowsSize = livesql.SizeOf(rows)
		}
	}
	if p.copy != nil {
		return s.sendCopy(p)
	}
	if a == sendDescription && p.columns() != nil {
		s.out.add(describe(p.columns(), nil))
	}
	return s.sendRows(p, limit)
}

// sendRows sends a portal's next rows, followed by CommandComplete or PortalSuspended. As in
// PostgreSQL, reaching the limit suspends the portal even if no rows remain.
func (s *session) sendRows(p *portal, limit int) error {
	n := len(p.rows)
	if limit > 0 {
		n = min(n, limit)
	}
	for _, row := range p.rows[:n] {
		if err := s.out.addRow(row, p.columns(), p.formats); err != nil {
			return err
		}
		if len(s.out.buf) < flushSize {
			continue
		}
		if s.out.flush() != nil {
			break
		}
		if s.interrupted() {
			p.rows = nil
			return wire.NewError(sqlstate.QueryCanceled, "%s", errCancelRequest)
		}
	}
	p.rows = p.rows[n:]
	switch {
	case p.columns() == nil:
		s.out.add(&pgproto3.CommandComplete{CommandTag: []byte(p.tag)})
	case n == limit && limit > 0:
		s.out.add(&pgproto3.PortalSuspended{})
	default:
		s.out.add(&pgproto3.CommandComplete{CommandTag: []byte("SELECT " + strconv.Itoa(n))})
	}
	return nil
}

// findObject looks up a prepared statement or portal by name.
func findObject[T any](objects map[string]*T, name, what, code string) (*T, error) {
	if o, ok := objects[name]; ok {
		return o, nil
	}
	return nil, wire.NewError(code, "%s %q does not exist", what, name)
}

// storeObject adds a prepared statement or portal, unless that would exceed maxObjects.
func storeObject[T any](objects map[string]*T, name string, o *T, what string) error {
	if _, replaced := objects[name]; !replaced && len(objects) >= maxObjects {
		return wire.NewError(sqlstate.ProgramLimitExceeded, "too many %s: a session may have at most %d", what, maxObjects).WithHint("close those that are no longer needed")
	}
	objects[name] = o
	return nil
}

// sendCopy sends the rows of COPY ... TO STDOUT (protocol, section 55.2.6).
func (s *session) sendCopy(p *portal) error {
	s.out.add(&pgproto3.CopyOutResponse{ColumnFormatCodes: make([]uint16, len(p.copy.Columns))})
	if head := p.copy.HeaderLine(); head != nil {
		s.out.add(&pgproto3.CopyData{Data: head})
	}
	for _, row := range p.rows {
		s.out.add(&pgproto3.CopyData{Data: p.copy.FormatRow(row)})
		if len(s.out.buf) < flushSize {
			continue
		}
		if s.out.flush() != nil {
			break
		}
		if s.interrupted() {
			p.rows = nil
			return wire.NewError(sqlstate.QueryCanceled, "%s", errCancelRequest)
		}
	}
	s.out.add(&pgproto3.CopyDone{})
	s.out.add(&pgproto3.CommandComplete{CommandTag: []byte("COPY " + strconv.Itoa(len(p.rows)))})
	p.rows = nil
	return nil
}
