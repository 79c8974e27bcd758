package pcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/listener"
)

// fakeConsole maps console commands to their rows. Any other command fails with an error that quotes
// it.
type fakeConsole map[string][][]string

func (s fakeConsole) RunSQL(_ context.Context, user, _, text string) ([][]string, error) {
	if rows, ok := s[text]; ok {
		return rows, nil
	}
	return nil, errors.New(user + " said " + text)
}

// TestRequests checks that only clients with the correct password are served, that requests are
// translated to console commands, and that invalid requests get an error.
func TestRequests(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pcp.conf")
	// The password is "secret".
	if err := os.WriteFile(file, []byte("# users\nann:5ebe2294ecd0e0f08eab7690d2a6ee69\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &Server{Console: fakeConsole{"ATTACH NODE 1": nil, "SHOW POOL_NODES": {{"0"}, {"1"}}, "SHOW POOL_HEALTH_CHECK_STATS": {{"3", "host"}},
		membersQuery: {{"a", "leader", "10.0.0.5", "9999", "t", "10.0.0.5:9998"}, {"b", "follower", "10.0.0.6", "9999", "t", "10.0.0.6:9998"}, {"c", "", "", "", "f", "10.0.0.7:9998"}}},
		Fleet: Fleet{Name: "b", VirtualIP: "10.0.0.100"},
		Users: func() (Users, error) { return LoadUsers(file) }, Log: hclog.NewNullLogger(),
		Auth: auth.New(auth.Policy{}, nil, hclog.NewNullLogger())}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { s.Serve(listener.New(l, listener.Limit(), s.Log)); close(ended) }()
	defer func() {
		_ = l.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	exchange := func(user, password string, requests ...[]byte) string {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		salt := make([]byte, 9)
		if _, err := conn.Write(appendFrame(nil, 'M', "")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, salt); err != nil {
			t.Fatal(err)
		}
		proof := hashOf(hashOf(hashOf(password), user), string(salt[5:]))
		_, err = conn.Write(append(appendReply(nil, 'R', user, proof), bytes.Join(append(requests, appendFrame(nil, 'X', "")), nil)...))
		reply, _ := io.ReadAll(conn) // The connection may be reset if the server did not read everything.
		return fmt.Sprintf("%q %v", reply, err)
	}
	for _, c := range []struct {
		user, password string
		request        []byte
		want           string
	}{
		{"ann", "secret", appendReply(nil, 'C', "1"), "AuthenticationOK\\x00c\\x00\\x00\\x00\\x14CommandComplete"},
		{"ann", "secret", appendReply(nil, 'D', "7"), "ann said DETACH NODE 7"},
		{"ann", "secret", appendReply(nil, 'Z', "c"), "ann said RELOAD ON ALL MEMBERS"},
		{"ann", "secret", appendReply(nil, 't', "f"), "stop each member"},
		{"ann", "secret", appendReply(nil, 'L', ""), "CommandComplete\\x002"},
		{"ann", "secret", appendReply(nil, 'H', "3"), "CommandComplete\\x003\\x00host"},
		{"ann", "secret", appendReply(nil, 'H', "0"), "invalid node ID"},
		{"ann", "secret", appendReply(nil, 'W', "-1"), `\"QuorumStatus\":1,\"AliveNodeCount\":1,\"Escalated\":0,\"LeaderNodeName\":\"a\",\"LeaderHostName\":\"10.0.0.5\",\"NodeCount\":3,\"WatchdogNodes\":[{\"ID\":0,\"State\":7,`},
		{"ann", "secret", appendReply(nil, 'W', "2"), `\"NodeCount\":1,\"WatchdogNodes\":[{\"ID\":2,\"State\":8,\"StateName\":\"LOST\",\"Membership\":0,\"MembershipString\":\"MEMBER\",\"NodeName\":\"c\",\"HostName\":\"10.0.0.7\",\"DelegateIP\":\"10.0.0.100\",\"WdPort\":9998,\"PgpoolPort\":0,\"Priority\":1}]`},
		{"ann", "secret", appendReply(nil, 'C', "1; SHUTDOWN"), "invalid number"},
		{"ann", "secret", appendReply(nil, '?', ""), "unknown request"},
		{"ann", "wrong", nil, "authentication failed"},
		{"bob", "secret", nil, "authentication failed"},
		{"", "", nil, "authentication failed"},
	} {
		if got := exchange(c.user, c.password, c.request); !strings.Contains(got, c.want) {
			t.Errorf("%s, %s, %q: %s, want %s", c.user, c.password, c.request, got, c.want)
		}
	}
}

func FuzzFrame(f *testing.F) {
	f.Add([]byte("M\x00\x00\x00\x04"))
	f.Add([]byte("R\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		frame, err := readFrame(bytes.NewReader(b))
		if err == nil && len(frame.body) > maxBodySize || err == nil && len(frame.fields()) == 0 {
			t.Errorf("%d bytes", len(frame.body))
		}
	})
}
