package server

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/pool"
)

func TestStartupSettings(t *testing.T) {
	t.Parallel()
	got, err := startupSettings(map[string]string{"user": "ann", "TimeZone": "UTC", "options": `-c search_path=a\ b --work-mem=1MB -ctimezone=CET`})
	if want := pool.NewSettings(map[string]string{"timezone": "UTC", "search_path": "a b", "work_mem": "1MB"}); err != nil || !slices.Equal(got.List(), want.List()) {
		t.Errorf("got %v, %v", got.List(), err)
	}
	for _, options := range []string{"-x", "-c name", "--=1"} {
		if _, err := startupSettings(map[string]string{"options": options}); err == nil {
			t.Errorf("%s was accepted", options)
		}
	}
}

// TestProxyHeaderIsReadExactly checks that no byte after the header is read.
func TestProxyHeaderIsReadExactly(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]string{
		"PROXY TCP4 192.0.2.1 192.0.2.2 1000 5432\r\n":                                           "192.0.2.1:1000",
		proxySignature + "\x21\x11\x00\x0c" + "\xc0\x00\x02\x01\xc0\x00\x02\x02\x03\xe8\x15\x38": "192.0.2.1:1000",
		"PROXY UNKNOWN\r\n": "",
	} {
		in := strings.NewReader(header + "rest")
		got, err := readProxyAddress(func(b []byte) error {
			_, err := io.ReadFull(in, b)
			return err
		})
		if got != want || err != nil || in.Len() != len("rest") {
			t.Errorf("%q: got %q, %v, with %d bytes left", header, got, err, in.Len())
		}
	}
}
