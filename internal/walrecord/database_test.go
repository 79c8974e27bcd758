package walrecord

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

func FuzzDatabase(f *testing.F) {
	postgres15 := Format{Magic: 0xD110}
	place := binary.NativeEndian.AppendUint32(make([]byte, 4), 16384)
	for _, c := range []struct {
		body []byte
		want uint32
	}{
		{slices.Concat([]byte{0, 0x20, 8, 0}, place), 16384},
		{slices.Concat([]byte{0, 0x10, 0, 0, 1, 1, 1, 1, 0x01}, place), 16384},       // The image has a hole.
		{slices.Concat([]byte{0, 0x10, 0, 0, 1, 1, 1, 1, 0x05, 1, 1}, place), 16384}, // It is also compressed.
		{slices.Concat([]byte{255, 20, 0, 0}, place), 0},
		{slices.Concat([]byte{0, 0x20, 8, 0}, place[:7]), 0},
	} {
		if got := postgres15.Database(&Record{Body: c.body}); got != c.want {
			f.Errorf("%x: got %d, want %d", c.body, got, c.want)
		}
		f.Add(c.body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		oid := postgres15.Database(&Record{Body: body})
		if oid != 0 && !bytes.Contains(body, binary.NativeEndian.AppendUint32(nil, oid)) {
			t.Errorf("%x does not contain %d", body, oid)
		}
	})
}
