package pcp

import (
	"encoding/binary"
	"errors"
	"io"
	"strings"
)

// A frame consists of a type byte, a four-byte length that includes itself, and a body of
// zero-terminated strings.

// maxBodySize is the maximum size of a request's body, as in Pgpool-II.
const maxBodySize = 255

type frame struct {
	kind byte
	body []byte
}

var errBadLength = errors.New("invalid request length")

func readFrame(r io.Reader) (f frame, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return f, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if size < 4 || size > maxBodySize+4 {
		return f, errBadLength
	}
	f.kind, f.body = head[0], make([]byte, size-4)
	_, err = io.ReadFull(r, f.body)
	return f, err
}

// fields returns the strings in the body.
func (f frame) fields() []string {
	return strings.Split(strings.TrimSuffix(string(f.body), "\x00"), "\x00")
}

func appendFrame(b []byte, kind byte, body string) []byte {
	b = append(b, kind)
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)+4))
	return append(b, body...)
}

// appendReply appends a frame whose body consists of the given strings.
func appendReply(b []byte, kind byte, fields ...string) []byte {
	return appendFrame(b, kind, strings.Join(fields, "\x00")+"\x00")
}

// appendError appends an error frame, whose fields are those of PostgreSQL's ErrorResponse.
func appendError(b []byte, severity, message, detail string) []byte {
	fields := "S" + severity + "\x00CXX000\x00M" + message + "\x00"
	if detail != "" {
		fields += "D" + detail + "\x00"
	}
	return appendFrame(b, replyError, fields+"\x00")
}
