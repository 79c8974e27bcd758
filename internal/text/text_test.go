package text

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\n\x00"))
	f.Add([]byte(byteOrderMark + "# 😀\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if got := Decode(bytes.Clone(data)); bytes.IndexByte(got, '\r') >= 0 || len(got) > 2*len(data) {
			t.Errorf("%q decodes to %q", data, got)
		}
	})
}

// TestDecode checks that a text decodes to the same result in every supported encoding and line ending.
func TestDecode(t *testing.T) {
	const want = "\"alice\" \"pässword²\"\n# 😀\n"
	saved := func(order binary.AppendByteOrder, s string) (b []byte) {
		for _, unit := range utf16.Encode([]rune(s)) {
			b = order.AppendUint16(b, unit)
		}
		return b
	}
	windows := "\"alice\" \"pässword²\"\r\n# 😀\r\n"
	for name, data := range map[string][]byte{
		"as it is": []byte(want), "mark": []byte(byteOrderMark + want), "windows": []byte(byteOrderMark + windows),
		"old mac": []byte("\"alice\" \"pässword²\"\r# 😀\r"), "powershell": saved(binary.LittleEndian, byteOrderMark+windows),
		"big end first": saved(binary.BigEndian, byteOrderMark+want), "without a mark": saved(binary.LittleEndian, want),
	} {
		if got := string(Decode(data)); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := Decode([]byte("M\xfcller")); string(got) != "M\xfcller" {
		t.Errorf("LATIN1 became %q", got)
	}
}

func TestNearest(t *testing.T) {
	choices := []string{"SHOW", "PROMOTE", "RECOVER"}
	tests := map[string]string{
		"shwo": "SHOW", "sho": "SHOW", "PROMTE": "PROMOTE", "recovery": "RECOVER", "": "", "x": "",
		strings.Repeat("A", 1000): "",
	}
	for text, want := range tests {
		if got := Nearest(text, choices); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
