package message

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// IsClientMessage reports whether a client may send this message type after login.
func IsClientMessage(typ byte) bool {
	switch typ {
	case wire.Describe, wire.Close, wire.Execute, wire.Sync, wire.Flush, wire.CopyDone, wire.CopyFail:
		return true
	}
	return MayBeLarge(typ)
}

// MayBeLarge reports whether a message type carries application data and can therefore have any size.
func MayBeLarge(typ byte) bool {
	switch typ {
	case wire.Query, wire.Parse, wire.Bind, wire.CopyData, wire.FunctionCall:
		return true
	}
	return false
}

// IsStreamable reports whether messages of this type may be forwarded in pieces. They can be large and
// never complete a request.
func IsStreamable(typ byte) bool { return typ == wire.DataRow || typ == wire.CopyData }

// IsProgressReply reports whether a message only acknowledges a step of one of pgherd's own statements;
// see session.appendInternal in package server.
func IsProgressReply(typ byte) bool {
	return typ == wire.ParseComplete || typ == wire.BindComplete || typ == wire.CloseComplete
}

// ParseTarget returns which statement (S) or portal (P) a Describe or Close message refers to.
func ParseTarget(body []byte) (kind byte, name []byte, ok bool) {
	if len(body) < 2 || (body[0] != 'S' && body[0] != 'P') {
		return 0, nil, false
	}
	name, _, ok = wire.CString(body[1:])
	return body[0], name, ok
}

// HasRowLimit reports whether an Execute message has a row limit, so that it may leave its portal open.
func HasRowLimit(body []byte) bool {
	_, rest, ok := wire.CString(body)
	return !ok || string(rest) != "\x00\x00\x00\x00"
}

// IsPlainParse reports whether a Parse message prepares the unnamed statement without parameter types.
func IsPlainParse(body []byte) bool {
	name, rest, _ := wire.CString(body)
	_, rest, ok := wire.CString(rest)
	return ok && len(name) == 0 && string(rest) == "\x00\x00"
}

// IsPlainBind reports whether a Bind message creates the unnamed portal without parameters.
func IsPlainBind(body []byte) bool {
	portal, rest, _ := wire.CString(body)
	_, rest, ok := wire.CString(rest)
	return ok && len(portal) == 0 && len(rest) >= 4 && string(rest[:4]) == "\x00\x00\x00\x00"
}

// HasIndexableTypes reports whether all parameters of a Parse have types that suit an index lookup:
// unspecified, an integer type, text, varchar or uuid.
func HasIndexableTypes(body []byte) bool {
	_, types, _ := wire.CString(body)
	for types = types[min(2, len(types)):]; len(types) >= 4; types = types[4:] {
		switch binary.BigEndian.Uint32(types) {
		case 0, 20, 21, 23, 25, 1043, 2950:
		default:
			return false
		}
	}
	return true
}

// BindValues iterates over the parameters of a Bind message, numbered from 1, with nil for NULL. b is
// the part of the message after the names; if b is truncated, the iteration stops early.
func BindValues(b []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		if len(b) < 2 {
			return
		}
		formats := int(binary.BigEndian.Uint16(b))
		b = b[2:]
		if len(b) < 2*formats+2 {
			return
		}
		count := int(binary.BigEndian.Uint16(b[2*formats:]))
		b = b[2*formats+2:]
		for i := 1; i <= count && len(b) >= 4; i++ {
			size := int(int32(binary.BigEndian.Uint32(b)))
			b = b[4:]
			if len(b) < size {
				return
			}
			var value []byte
			if size >= 0 {
				value, b = b[:size:size], b[size:]
			}
			if !yield(i, value) {
				return
			}
		}
	}
}

// BindParameter returns the n-th parameter of a Bind message. b is the part of the message after the
// portal and statement names. A text value is the same in the text and binary formats.
func BindParameter(b []byte, n int) (string, bool) {
	for i, value := range BindValues(b) {
		if i == n {
			return string(value), true
		}
	}
	return "", false
}

// ColumnSignature encodes the names and types of a statement's result columns, which PostgreSQL
// compares when it replans the statement. It returns "" for FETCH, CALL and similar statements, whose
// columns PostgreSQL does not compare.
func ColumnSignature(typ byte, frame []byte, f *sqlparse.Facts) string {
	if (!HasFixedColumns(f) && f.Kind != sqlparse.Unknown) || len(frame) < wire.HeaderLen+2 {
		return ""
	}
	all := []byte{typ}
	for b := frame[wire.HeaderLen+2:]; len(b) > 0; {
		name, rest, ok := wire.CString(b)
		if !ok || len(rest) < fieldSize {
			break
		}
		all = append(append(all, name...), 0)
		all = append(append(all, rest[6:10]...), rest[12:16]...) // Append the type OID and the type modifier.
		b = rest[fieldSize:]
	}
	return string(all)
}

// fieldSize is the number of bytes that follow each column name in a RowDescription: table OID, column
// number, type OID, type size, type modifier and format.
const fieldSize = 4 + 2 + 4 + 2 + 4 + 2

// HasFixedColumns reports whether PostgreSQL requires the result columns of a prepared statement to
// stay the same.
func HasFixedColumns(f *sqlparse.Facts) bool {
	switch f.Kind {
	case sqlparse.Select, sqlparse.Insert, sqlparse.Update, sqlparse.Delete, sqlparse.Merge:
		return true
	}
	return false
}

// HasUserTypes reports whether a Parse message, after the statement's name, gives a parameter a user-defined type.
func HasUserTypes(body string) bool {
	_, types, _ := strings.Cut(body, "\x00")
	for types = types[min(2, len(types)):]; len(types) >= 4; types = types[4:] {
		if binary.BigEndian.Uint32([]byte(types[:4])) >= sql.FirstUserOID {
			return true
		}
	}
	return false
}
