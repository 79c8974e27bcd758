package pgtest

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// HAProxy balances in round-robin order between the addresses until the test ends, and returns its own. In the mode
// "tcp" it balances connections, and in the mode "http" requests. It does not hide a refused connection.
func HAProxy(t testing.TB, mode string, addresses ...string) string {
	t.Helper()
	own := fmt.Sprintf("127.0.0.1:%d", FreePort(t))
	text := fmt.Sprintf(`listen fleet
  mode %s
  bind %s
  balance roundrobin
  retries 0
  timeout connect 30s
  timeout client 1h
  timeout server 1h
`, mode, own)
	for i, address := range addresses {
		text += fmt.Sprintf("  server member%d %s\n", i, address)
	}
	RunHAProxy(t, text, own)
	return own
}

// RunHAProxy runs HAProxy with the given proxy sections until the test ends. It returns when own accepts connections.
func RunHAProxy(t testing.TB, sections, own string) {
	t.Helper()
	const global = "global\n  maxconn 400\n  nbthread 1\n"
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, []byte(global+sections), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(Program(t, "haproxy"), "-db", "-f", path)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // It has been killed.
	})
	Await(t, 10*time.Second, "HAProxy to listen", func() bool {
		conn, err := net.Dial("tcp", own)
		return err == nil && conn.Close() == nil
	})
}

// DialTLS connects to a PostgreSQL port and negotiates TLS, without verifying the certificate.
func DialTLS(address string) (net.Conn, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	request, _ := new(pgproto3.SSLRequest).Encode(nil) // It has no contents.
	answer := make([]byte, 1)
	if _, err = conn.Write(request); err == nil {
		_, err = conn.Read(answer)
	}
	if answer[0] != 'S' {
		return nil, errors.Join(fmt.Errorf("%s does not accept TLS", address), err, conn.Close())
	}
	return tls.Client(conn, &tls.Config{InsecureSkipVerify: true}), nil
}
