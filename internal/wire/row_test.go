package wire

import (
	"bytes"
	"testing"
)

func FuzzParseDataRow(f *testing.F) {
	f.Add([]byte("\x00\x03\x00\x00\x00\x01a\xff\xff\xff\xff\x00\x00\x00\x00"))
	f.Add([]byte("\x00\x01\xff\xff\xff\xfe"))
	f.Fuzz(func(t *testing.T, body []byte) {
		values, ok := ParseDataRow(body)
		if again := AppendDataRow(nil, values)[HeaderLen:]; ok && !bytes.Equal(again, body) {
			t.Errorf("%q is written back as %q", body, again)
		}
	})
}
