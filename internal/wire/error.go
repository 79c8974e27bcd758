package wire

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Severities of the errors that a client sees.
const (
	SeverityError = "ERROR"
	SeverityFatal = "FATAL"
)

// Error holds the fields of an ErrorResponse or NoticeResponse. It is the type of every error that has an
// SQLSTATE and needs no further fields.
type Error struct {
	Severity string // Severity is "" for the result of NewError.
	Code     string // SQLSTATE
	Message  string
	Detail   string
	Hint     string
	Position int    // Position is the 1-based character offset in the query, or 0.
	Routine  string // Routine is the function in the server's source code that raised the error.
}

// Error returns the text for a log or for a longer message. It includes the code, except for the result
// of NewError, whose text reaches the user together with the code.
func (e *Error) Error() string {
	if e.Severity == "" {
		return e.Message
	}
	if e.Detail != "" {
		return e.Message + ": " + e.Detail + " (SQLSTATE " + e.Code + ")"
	}
	return e.Message + " (SQLSTATE " + e.Code + ")"
}

// SQLState returns the five-character error code.
func (e *Error) SQLState() string { return e.Code }

// NewError returns the error of a console command. The session that sends it chooses the severity.
func NewError(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// AsCommandError returns the result of NewError in the chain of err, or nil. It ignores the error of a
// node, which is only the cause of what a command reports.
func AsCommandError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok && e.Severity == "" {
		return e
	}
	return nil
}

// HintOf returns the hint of a command's error, or "". An error of another type provides it through a
// method Hint.
func HintOf(err error) string {
	var hinted interface{ Hint() string }
	if errors.As(err, &hinted) {
		return hinted.Hint()
	}
	if e := AsCommandError(err); e != nil {
		return e.Hint
	}
	return ""
}

// Errorf returns an error of severity ERROR.
func Errorf(code, format string, args ...any) *Error {
	return &Error{Severity: SeverityError, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Fatalf returns an error of severity FATAL, which ends the connection.
func Fatalf(code, format string, args ...any) *Error {
	return &Error{Severity: SeverityFatal, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Violation returns the fatal error for a peer that violates the protocol.
func Violation(format string, args ...any) *Error {
	return Fatalf(sqlstate.ProtocolViolation, "protocol violation: "+format, args...)
}

// WithHint returns a copy of e with the given hint.
func (e *Error) WithHint(hint string) *Error {
	c := *e
	c.Hint = hint
	return &c
}

// WithHintf is like WithHint, but formats the hint.
func (e *Error) WithHintf(format string, args ...any) *Error {
	return e.WithHint(fmt.Sprintf(format, args...))
}

// AppendNotice appends n as NoticeResponse; its severity is NOTICE or WARNING.
func AppendNotice(b []byte, n *Error) []byte {
	b, at := Begin(b, NoticeResponse)
	return End(appendFields(b, n), at)
}

// AppendError appends e as ErrorResponse.
func AppendError(b []byte, e *Error) []byte {
	b, at := Begin(b, ErrorResponse)
	return End(appendFields(b, e), at)
}

func appendFields(b []byte, e *Error) []byte {
	position := ""
	if e.Position > 0 {
		position = strconv.Itoa(e.Position)
	}
	for _, f := range [...]struct {
		code  byte
		value string
	}{{'S', e.Severity}, {'V', e.Severity}, {'C', e.Code}, {'M', e.Message},
		{'D', e.Detail}, {'H', e.Hint}, {'P', position}, {'R', e.Routine}} {
		if f.value != "" {
			b = AppendString(append(b, f.code), strings.ReplaceAll(f.value, "\x00", ""))
		}
	}
	return append(b, 0)
}

// ParseError parses the body of an ErrorResponse. Every field is optional, because a server may omit
// any of them. An empty field counts as missing, and a missing SQLSTATE becomes XX000.
func ParseError(body []byte) *Error {
	e := &Error{Severity: SeverityError, Code: sqlstate.InternalError}
	for len(body) > 1 && body[0] != 0 {
		value, rest, ok := CString(body[1:])
		if !ok {
			break
		}
		if len(value) > 0 {
			e.set(body[0], string(value))
		}
		body = rest
	}
	return e
}

func (e *Error) set(field byte, value string) {
	switch field {
	case 'V', 'S':
		if field == 'V' || e.Severity == SeverityError {
			e.Severity = value
		}
	case 'C':
		e.Code = value
	case 'M':
		e.Message = value
	case 'D':
		e.Detail = value
	case 'H':
		e.Hint = value
	case 'R':
		e.Routine = value
	case 'P':
		e.Position, _ = strconv.Atoi(value)
	}
}

// RecoverDecode runs a pgproto3/v2 decoder and turns its panic into an error. That library panics on a
// negative field length (GO-2026-4518), and has no release that fixes it.
func RecoverDecode(decode func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("malformed protocol message: %v", p)
		}
	}()
	return decode()
}
