// Package message builds and inspects the protocol messages that a session exchanges with a server. It
// adds what the session code needs to package wire, and has no state.
package message

import (
	"encoding/binary"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// HiddenName names the short-lived statement and portal that pgherd uses for its own SQL.
const HiddenName = pool.SharedPrefix + "hidden"

// AppendParse appends a Parse message. body is the part after the statement name.
func AppendParse[S string | []byte](b []byte, name string, body S) []byte {
	b, at := wire.Begin(b, wire.Parse)
	return wire.End(append(wire.AppendString(b, name), body...), at)
}

// AppendExecute appends the messages that bind a statement without parameters to a portal and execute
// it.
func AppendExecute(b []byte, portal, statement string) []byte {
	b = wire.AppendFrame(b, wire.Bind, portal+"\x00"+statement+"\x00\x00\x00\x00\x00\x00\x00")
	return wire.AppendFrame(b, wire.Execute, portal+"\x00\x00\x00\x00\x00")
}

// AppendBinaryExecute is like AppendExecute for the unnamed portal, with parameters and results in binary format.
func AppendBinaryExecute(b []byte, statement string, parameters ...[]byte) []byte {
	const allBinary = "\x00\x01\x00\x01"
	b, at := wire.Begin(b, wire.Bind)
	b = append(wire.AppendString(append(b, 0), statement), allBinary...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(parameters)))
	for _, value := range parameters {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(value))), value...)
	}
	return wire.AppendFrame(wire.End(append(b, allBinary...), at), wire.Execute, "\x00\x00\x00\x00\x00")
}

// AppendHidden appends the messages that execute sql under HiddenName.
func AppendHidden(b []byte, sql string) []byte {
	b = AppendParse(b, HiddenName, sql+"\x00\x00\x00")
	return wire.AppendFrame(AppendExecute(b, HiddenName, HiddenName), wire.Close, "P"+HiddenName+"\x00")
}

// AppendTemplate appends the messages that execute a template's statement.
func AppendTemplate(b []byte, name string, t *sqlparse.Template) []byte {
	b, at := wire.Begin(b, wire.Bind)
	b = wire.AppendString(wire.AppendString(b, ""), name)
	b = binary.BigEndian.AppendUint16(b, 0) // all values are text
	b = binary.BigEndian.AppendUint16(b, uint16(len(t.Values)))
	for _, value := range t.Values {
		size := len(b)
		b = sqlparse.AppendValue(append(b, 0, 0, 0, 0), value)
		binary.BigEndian.PutUint32(b[size:], uint32(len(b)-size-4))
	}
	b = wire.End(binary.BigEndian.AppendUint16(b, 0), at) // the results are text too
	b = wire.AppendFrame(b, wire.Describe, "P\x00")
	b = wire.AppendFrame(b, wire.Execute, "\x00\x00\x00\x00\x00")
	return wire.AppendFrame(b, wire.Sync, "")
}

// SetLength overwrites the length field of a message.
func SetLength(frame []byte, n int) {
	frame[1], frame[2], frame[3], frame[4] = byte(n>>24), byte(n>>16), byte(n>>8), byte(n)
}

// AppendForStatement appends a Describe or Close message for a statement.
func AppendForStatement(b []byte, typ byte, name string) []byte {
	b, at := wire.Begin(b, typ)
	return wire.End(wire.AppendString(append(b, 'S'), name), at)
}
