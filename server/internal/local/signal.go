package local

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/sqlparse"
)

// Signal is a call of pg_cancel_backend or pg_terminate_backend.
type Signal struct {
	Function string
	PID      uint32 // PID is 0 if the process ID is a Bind parameter.
	binary   bool   // binary is set if the client wants the result in binary format.
}

func parseSignal(text []byte) *Signal {
	function, pid, ok := sqlparse.ParseSignalCall(text)
	if !ok {
		return nil
	}
	return &Signal{Function: strings.ToLower(function), PID: pid}
}

// Bind returns the signal with its process ID taken from a Bind message, or nil if that is
// too short. values is the part of the message after the names. The call has one parameter and one
// result column, so their format codes, if present, are at the start and the end of values.
func (s *Signal) Bind(values []byte) *Signal {
	if len(values) < 6 {
		return nil
	}
	call := *s
	call.binary = values[len(values)-1] == 1
	inBinary := binary.BigEndian.Uint16(values) > 0 && values[3] == 1
	for _, value := range message.BindValues(values) {
		if inBinary && len(value) == 4 {
			call.PID = binary.BigEndian.Uint32(value)
		} else if n, err := strconv.ParseUint(string(value), 10, 31); err == nil && !inBinary {
			call.PID = uint32(n)
		}
	}
	return &call
}

// RowDescription returns the RowDescription body for the result: one boolean column.
func (s *Signal) RowDescription() string {
	return "\x00\x01" + s.Function + "\x00" + "\x00\x00\x00\x00" + "\x00\x00" + "\x00\x00\x00\x10" + "\x00\x01" + "\xff\xff\xff\xff" + s.format()
}

func (s *Signal) format() string {
	if s.binary {
		return "\x00\x01"
	}
	return "\x00\x00"
}

// DataRow returns the DataRow body for the result.
func (s *Signal) DataRow(sent bool) string {
	value := strconv.FormatBool(sent)[:1]
	if s.binary {
		value = map[bool]string{false: "\x00", true: "\x01"}[sent]
	}
	return "\x00\x01\x00\x00\x00\x01" + value
}
