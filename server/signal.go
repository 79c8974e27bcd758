package server

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// A bare call of pg_cancel_backend or pg_terminate_backend for a client is answered without a server,
// so that it works while all server connections are busy. process_id.go handles every other spelling.

// signal is a call of such a function.
type signal struct {
	function string
	pid      uint32 // 0 is a parameter, which Bind has
	binary   bool   // how the answer is wanted
}

func signalIn(text []byte) *signal {
	function, pid, ok := sqlparse.Signal(text)
	if !ok {
		return nil
	}
	return &signal{function: strings.ToLower(function), pid: pid}
}

// reaches reports whether the signal is for a client of this process that the session may signal:
// one of the same user, or any if the session is a superuser.
func (x *signal) reaches(s *session) bool {
	e, ok := s.worker.srv.cancels.find(x.pid)
	superuser, _ := s.settings.reported.Lookup("is_superuser")
	return x.pid >= beyondPIDs && ok && (e.session.user == s.user || superuser == "on")
}

// send carries it out.
func (x *signal) send(s *session) (sent bool) {
	e, ok := s.worker.srv.cancels.find(x.pid)
	switch {
	case !ok: // it has left meanwhile
		return false
	case x.function == "pg_cancel_backend":
		e.hit(func() {})
	default:
		e.end()
	}
	return true
}

// bound is the signal with what the rest of a Bind says behind the names; nil if that is none for
// pgherd. There is one parameter and one column, whose formats stand at either end, if at all.
func (x *signal) bound(s *session, values []byte) *signal {
	if len(values) < 6 {
		return nil
	}
	call := *x
	call.binary = values[len(values)-1] == 1
	inBinary := binary.BigEndian.Uint16(values) > 0 && values[3] == 1
	for _, value := range bindValues(values) {
		if inBinary && len(value) == 4 {
			call.pid = binary.BigEndian.Uint32(value)
		} else if n, err := strconv.ParseUint(string(value), 10, 31); err == nil && !inBinary {
			call.pid = uint32(n)
		}
	}
	if !call.reaches(s) {
		return nil
	}
	return &call
}

// columns describes the answer: one boolean.
func (x *signal) columns() string {
	return "\x00\x01" + x.function + "\x00" + "\x00\x00\x00\x00" + "\x00\x00" + "\x00\x00\x00\x10" + "\x00\x01" + "\xff\xff\xff\xff" + x.format()
}

func (x *signal) format() string {
	if x.binary {
		return "\x00\x01"
	}
	return "\x00\x00"
}

func (u responder) answerSignal(x *signal) {
	sent := x.send(u.session)
	value := strconv.FormatBool(sent)[:1]
	if x.binary {
		value = map[bool]string{false: "\x00", true: "\x01"}[sent]
	}
	u.output.frame(wire.DataRow, "\x00\x01\x00\x00\x00\x01"+value)
	u.output.complete("SELECT 1")
}
