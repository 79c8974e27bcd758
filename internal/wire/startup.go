package wire

import (
	"encoding/binary"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

// Limits, in bytes, on the messages of a client that has not authenticated yet.
const (
	MaxStartup  = 10000 // PostgreSQL's MAX_STARTUP_PACKET_LENGTH
	MaxPassword = 65535
)

// Protocol versions, and the request codes that take the place of a version.
const (
	Version30     = 3 << 16
	Version32     = 3<<16 | 2
	CancelRequest = 80877102
	SSLRequest    = 80877103
	GSSENCRequest = 80877104

	// forwardedCancel is pgherd's own code for a CancelRequest that a peer has forwarded. It has the
	// major version 1234 of PostgreSQL's request codes, and a minor version far from theirs.
	forwardedCancel = 1234<<16 | 0x7068
)

// Startup is a packet without a type byte: a StartupMessage, or an encryption or cancel request.
type Startup struct {
	Code    uint32            // Code is a protocol version or one of the request codes.
	Params  map[string]string // Params holds the parameters of a StartupMessage.
	Unknown []string          // Unknown lists the _pq_.* protocol options, none of which pgherd supports.
	PID     uint32            // PID is the process ID of a CancelRequest.
	Secret  []byte            // Secret is the secret key of a CancelRequest.

	Forwarded bool // Forwarded is set for a CancelRequest that another pgherd has forwarded.
}

// StartupLen reads the packet length at the start of b, which must hold at least 4 bytes. It fails if
// the length is out of range.
func StartupLen(b []byte) (int, error) {
	n := binary.BigEndian.Uint32(b)
	if n < 8 || n > MaxStartup {
		return 0, Violation("invalid startup packet length of %d bytes", n)
	}
	return int(n), nil
}

// ParseStartup parses a whole packet, including its length field.
func ParseStartup(b []byte) (Startup, error) {
	if len(b) < 8 {
		return Startup{}, Violation("invalid startup packet length of %d bytes", len(b))
	}
	s := Startup{Code: binary.BigEndian.Uint32(b[4:])}
	body := b[8:]
	switch s.Code {
	case SSLRequest, GSSENCRequest:
		if len(body) != 0 {
			return s, Violation("encryption request with a body")
		}
		return s, nil
	case CancelRequest:
		return s.withKey(body)
	case forwardedCancel:
		return Startup{Code: CancelRequest, Forwarded: true}.withKey(body)
	}
	if s.Code>>16 != 3 {
		return s, Fatalf(sqlstate.FeatureNotSupported, "unsupported frontend protocol %d.%d: server supports 3.0 to 3.2", s.Code>>16, s.Code&0xffff)
	}
	return s.withParams(body)
}

func (s Startup) withKey(body []byte) (Startup, error) {
	if len(body) < 8 || len(body) > 4+256 {
		return s, Violation("cancel request of %d bytes", len(body))
	}
	s.PID, s.Secret = binary.BigEndian.Uint32(body), body[4:]
	return s, nil
}

func (s Startup) withParams(body []byte) (Startup, error) {
	s.Params = map[string]string{}
	for len(body) > 0 && body[0] != 0 {
		name, rest, ok := CString(body)
		value, rest, ok2 := CString(rest)
		if !ok || !ok2 {
			return s, Violation("startup packet lacks its terminator")
		}
		if strings.HasPrefix(string(name), "_pq_.") {
			s.Unknown = append(s.Unknown, string(name))
		} else {
			s.Params[string(name)] = string(value)
		}
		body = rest
	}
	if len(body) != 1 {
		return s, Violation("startup packet lacks its terminator")
	}
	return s, nil
}

// Negotiate returns the protocol version to use with the client. mustNotify is set if the client asked
// for another version or for unknown options, and must get a NegotiateProtocolVersion.
func (s Startup) Negotiate() (version uint32, mustNotify bool) {
	version = min(s.Code, Version32)
	if version == Version30+1 { // 3.1 was never used
		version = Version30
	}
	return version, version != s.Code || len(s.Unknown) > 0
}

// AppendNegotiateVersion appends NegotiateProtocolVersion.
func AppendNegotiateVersion(b []byte, version uint32, unknown []string) []byte {
	b, at := Begin(b, NegotiateVersion)
	b = binary.BigEndian.AppendUint32(b, version)
	b = binary.BigEndian.AppendUint32(b, uint32(len(unknown)))
	for _, name := range unknown {
		b = AppendString(b, name)
	}
	return End(b, at)
}

// AppendStartup appends a StartupMessage of protocol 3.0. params alternate
// between names and values.
func AppendStartup(b []byte, params ...string) []byte {
	at := len(b)
	b = append(b, 0, 0, 0, 0)
	b = binary.BigEndian.AppendUint32(b, Version30)
	for _, p := range params {
		b = AppendString(b, p)
	}
	b = append(b, 0)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at))
	return b
}

// AppendSSLRequest appends an SSLRequest.
func AppendSSLRequest(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, 8)
	return binary.BigEndian.AppendUint32(b, SSLRequest)
}

// AppendCancel appends a CancelRequest.
func AppendCancel(b []byte, pid uint32, secret []byte) []byte {
	return appendCancel(b, CancelRequest, pid, secret)
}

// AppendForwardedCancel appends a CancelRequest for another pgherd, which must not forward it again.
func AppendForwardedCancel(b []byte, pid uint32, secret []byte) []byte {
	return appendCancel(b, forwardedCancel, pid, secret)
}

func appendCancel(b []byte, code, pid uint32, secret []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(12+len(secret)))
	b = binary.BigEndian.AppendUint32(b, code)
	b = binary.BigEndian.AppendUint32(b, pid)
	return append(b, secret...)
}

// Replication is the kind of replication connection that a client asks for.
type Replication int

const (
	NoReplication Replication = iota
	Physical
	Logical
)

// Replication parses the replication parameter, which is a boolean or "database" (see "Streaming
// Replication Protocol" in the protocol documentation).
func (s Startup) Replication() (Replication, error) {
	value, given := s.Params["replication"]
	v := strings.ToLower(value)
	abbreviates := func(word string) bool { return v != "" && strings.HasPrefix(word, v) }
	switch {
	case v == "database":
		return Logical, nil
	case v == "on", v == "1", abbreviates("true"), abbreviates("yes"):
		return Physical, nil
	case !given, v == "off", v == "of", v == "0", abbreviates("false"), abbreviates("no"):
		return NoReplication, nil
	}
	return NoReplication, Fatalf(sqlstate.InvalidParameterValue, "invalid value for parameter %q: %q", "replication", value).
		WithHint(`Valid values are: "false", 0, "true", 1, "database".`)
}
