package admin

import (
	"encoding/binary"
	"slices"

	"github.com/jackc/pgproto3/v2"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// textColumns returns columns of type text with the given names.
func textColumns(names ...string) []livesql.Column {
	columns := make([]livesql.Column, len(names))
	for i, name := range names {
		columns[i] = livesql.Column{Name: name, Type: livesql.Text}
	}
	return columns
}

// describe returns the RowDescription of a result, or NoData. formats has a portal's result format
// codes, and is nil before Bind.
func describe(columns []livesql.Column, formats []int16) pgproto3.BackendMessage {
	if columns == nil {
		return &pgproto3.NoData{}
	}
	fields := make([]pgproto3.FieldDescription, len(columns))
	for i, c := range columns {
		fields[i] = pgproto3.FieldDescription{Name: []byte(c.Name), DataTypeOID: c.Type.OID(), DataTypeSize: c.Type.Size(),
			TypeModifier: -1, Format: formatOf(formats, i)}
	}
	return &pgproto3.RowDescription{Fields: fields}
}

// formatOf returns the format of column i. An empty list means text, and a single code applies to all
// columns.
func formatOf(formats []int16, i int) int16 {
	switch len(formats) {
	case 0:
		return pgproto3.TextFormat
	case 1:
		return formats[0]
	}
	return formats[i]
}

// checkFormats validates the format codes of a Bind message (protocol, section 55.2.3).
func checkFormats(formats []int16, columns int) error {
	if len(formats) > 1 && len(formats) != columns {
		return protocolViolation("bind message has %d result formats but the command has %d columns", len(formats), columns)
	}
	for _, f := range formats {
		if f != pgproto3.TextFormat && f != pgproto3.BinaryFormat {
			return wire.NewError(sqlstate.InvalidParameterValue, "unsupported format code: %d", f)
		}
	}
	return nil
}

// textFrame is a row already encoded as a text-format DataRow. It is appended after the values of a row
// that several sessions may share, so that the row is encoded only once.
type textFrame []byte

// withFrames adds its textFrame to each row.
func withFrames(rows [][]any, columns []livesql.Column) (_ [][]any, err error) {
	var frame []byte
	for i, row := range rows {
		if frame, err = appendRow(frame[:0], row, columns, nil); err != nil {
			return nil, err
		}
		rows[i] = append(row, textFrame(slices.Clone(frame)))
	}
	return rows, nil
}

// appendRow appends a DataRow. Times are in UTC, the TimeZone that ParameterStatus reported.
func appendRow(b []byte, row []any, columns []livesql.Column, formats []int16) (_ []byte, err error) {
	if len(row) > len(columns) && !slices.Contains(formats, pgproto3.BinaryFormat) {
		return append(b, row[len(columns)].(textFrame)...), nil
	}
	b, at := wire.Begin(b, wire.DataRow)
	b = binary.BigEndian.AppendUint16(b, uint16(len(columns)))
	for i, v := range row[:len(columns)] {
		b = append(b, 0xff, 0xff, 0xff, 0xff) // A length of -1 means NULL. It is overwritten for other values.
		begin := len(b)
		v = livesql.NormalizeValue(v)
		switch {
		case v == nil:
			continue
		case formatOf(formats, i) == pgproto3.TextFormat:
			b = livesql.AppendText(b, v, columns[i])
		default:
			if b, err = livesql.AppendBinary(b, v, columns[i]); err != nil {
				return nil, err
			}
		}
		binary.BigEndian.PutUint32(b[begin-4:], uint32(len(b)-begin))
	}
	return wire.End(b, at), nil
}

// bindArgs decodes the parameter values of a Bind message.
func bindArgs(types []uint32, m *pgproto3.Bind) ([]any, error) {
	if err := checkFormats(m.ParameterFormatCodes, len(m.Parameters)); err != nil {
		return nil, err
	}
	args := make([]any, len(m.Parameters))
	for i, p := range m.Parameters {
		if p == nil {
			continue
		}
		v, err := livesql.DecodeParam(types[i], formatOf(m.ParameterFormatCodes, i), p)
		if err != nil {
			return nil, asSQLError(err)
		}
		args[i] = v
	}
	return args, nil
}
