package depends

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// Conn is a server connection, such as a *pool.Borrowed.
type Conn interface {
	// RoundTrip sends a request that ends with one Query or Sync, and returns the reply. It skips the
	// bodies that exceed a total of limit bytes.
	RoundTrip(ctx context.Context, request []byte, limit int) ([]pool.Message, error)
}

// maxReply is the size in bytes of the largest tree, or result of a catalog query, that is read.
const maxReply = 2 << 20

// server runs the statements of one analysis.
type server struct {
	ctx    context.Context
	conn   Conn
	broken bool // broken is set once the connection has failed.
}

// roundTrip returns the reply to a request, even if it has an error. An error that the server has sent is
// a *wire.Error.
func (s *server) roundTrip(request []byte) ([]pool.Message, error) {
	reply, err := s.conn.RoundTrip(s.ctx, request, maxReply)
	if err != nil {
		s.broken = true
		return nil, err
	}
	for _, m := range reply {
		switch {
		case m.Skipped:
			return reply, refuse("the description of the statement is longer than %d MB", maxReply>>20)
		case m.Type == wire.ErrorResponse:
			return reply, wire.ParseError(m.Body)
		}
	}
	return reply, nil
}

func (s *server) exec(statements string) error {
	_, err := s.roundTrip(wire.AppendQuery(nil, statements))
	return err
}

// row is a row of a catalog query. NULL is "".
type row []string

func (r row) flag(column int) bool     { return r[column] == "t" }
func (r row) oid(column int) uint32    { return parseOID(r[column]) }
func (r row) oids(column int) []uint32 { return parseOIDs(strings.Fields(r[column])) }

// parseOID returns 0, which is no object's OID, if text is not an OID.
func parseOID(text string) uint32 {
	oid, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0
	}
	return uint32(oid)
}

func parseOIDs(texts []string) (oids []uint32) {
	for _, text := range texts {
		oids = append(oids, parseOID(text))
	}
	return oids
}

// query runs a query that returns the given number of columns.
func (s *server) query(query string, columns int, parameters ...string) (rows []row, err error) {
	b, at := wire.Begin(appendParse(nil, []byte(query), nil), wire.Bind)
	b = binary.BigEndian.AppendUint16(append(b, 0, 0, 0, 0), uint16(len(parameters))) // No names and no formats precede them.
	for _, p := range parameters {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(p))), p...)
	}
	b = wire.AppendFrame(wire.End(append(b, 0, 0), at), wire.Execute, "\x00\x00\x00\x00\x00")
	reply, err := s.roundTrip(wire.AppendFrame(b, wire.Sync, ""))
	if err != nil {
		return nil, err
	}
	for _, m := range reply {
		if m.Type != wire.DataRow {
			continue
		}
		r := wire.ParseTextRow(m.Body)
		if len(r) != columns {
			return nil, wire.Violation("a row of a catalog query has %d columns instead of %d", len(r), columns)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// queryRow runs a query that returns one row.
func (s *server) queryRow(query string, columns int, parameters ...string) (row, error) {
	rows, err := s.query(query, columns, parameters...)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, wire.Violation("a catalog query has returned %d rows instead of one", len(rows))
	}
	return rows[0], nil
}

// oidArray returns the text of an array of OIDs.
func oidArray(oids []uint32) string {
	texts := make([]string, len(oids))
	for i, oid := range oids {
		texts[i] = strconv.FormatUint(uint64(oid), 10)
	}
	return "{" + strings.Join(texts, ",") + "}"
}

// lookUp runs a query whose first parameter is an array of OIDs, and whose rows start with an OID. It fails
// unless each of the OIDs has a row.
func (s *server) lookUp(query string, columns int, oids []uint32, others ...string) ([]row, error) {
	if len(oids) == 0 {
		return nil, nil
	}
	missing := set{}
	missing.add(oids...)
	rows, err := s.query(query, columns, append([]string{oidArray(oids)}, others...)...)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		delete(missing, r.oid(0))
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("the object with OID %d was dropped during the analysis", missing.sorted()[0])
	}
	return rows, nil
}

// parse has the server parse a statement, which it neither plans nor executes. It returns the text of the
// tree, the types of all parameters, and about how many bytes the server has written to its log. After an
// error, only sql.DependsCatalog may follow.
func (s *server) parse(text string, types []uint32) (tree string, parameters []uint32, logged int, err error) {
	if err := s.exec(sql.DependsPrintTrees); err != nil {
		return "", nil, 0, err
	}
	request := wire.AppendFrame(appendParse(nil, []byte(text), types), wire.Describe, "S\x00")
	reply, err := s.roundTrip(wire.AppendFrame(request, wire.Sync, ""))
	for _, m := range reply {
		switch {
		case m.Skipped:
			logged += maxReply
		case m.Type == wire.ErrorResponse:
			logged += len(m.Body) + len(text)
		case m.Type == wire.NoticeResponse:
			logged += len(m.Body) + len(text)
			// A function can raise a notice with any text, but it cannot choose the routine.
			if n := wire.ParseError(m.Body); n.Routine == "elog_node_display" && n.Message == "parse tree:" {
				if tree != "" {
					err = cmp.Or(err, refuse("the server runs another statement while it parses this one"))
				}
				tree = n.Detail
			}
		case m.Type == wire.ParameterDescription:
			for at := 2; at+4 <= len(m.Body); at += 4 {
				parameters = append(parameters, binary.BigEndian.Uint32(m.Body[at:]))
			}
		}
	}
	if err == nil {
		err = s.exec(sql.DependsCatalog)
	}
	return tree, parameters, logged, err
}

// appendParse appends a Parse message for the unnamed statement.
func appendParse(b, text []byte, types []uint32) []byte {
	b, at := wire.Begin(b, wire.Parse)
	b = binary.BigEndian.AppendUint16(wire.AppendString(append(b, 0), text), uint16(len(types)))
	for _, oid := range types {
		b = binary.BigEndian.AppendUint32(b, oid)
	}
	return wire.End(b, at)
}
