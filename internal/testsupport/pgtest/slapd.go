package pgtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// slapdConf configures a directory under dc=example. Passwords can only be used to bind, and %[4]s says
// which clients besides the root DN may read the entries.
const slapdConf = `include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile %[2]s
TLSCertificateKeyFile %[3]s
database mdb
suffix dc=example
rootdn cn=reader,dc=example
rootpw reader's
directory %[1]s
access to attrs=userPassword by anonymous auth
access to * by %[4]s read
`

// OpenLDAP starts an OpenLDAP server on 127.0.0.1 with the given LDIF entries, and stops it when the
// test ends. The server offers StartTLS on port and LDAPS on tlsPort, with a certificate for localhost.
// The search account is cn=reader,dc=example with the password "reader's". If public is set, anonymous
// clients may read too.
func OpenLDAP(t testing.TB, a *Authority, entries string, public bool) (port, tlsPort int) {
	t.Helper()
	SkipIfShort(t)
	dir := t.TempDir()
	cert := a.Issue("slapd", "localhost")
	readers := "users"
	if public {
		readers = "*"
	}
	conf := filepath.Join(dir, "slapd.conf")
	a.must(os.WriteFile(conf, []byte(fmt.Sprintf(slapdConf, dir, cert.Cert, cert.Key, readers)), 0o600))
	add := exec.Command(Program(t, "slapadd"), "-f", conf)
	add.Stdin = strings.NewReader(entries)
	if out, err := add.CombinedOutput(); err != nil {
		t.Fatalf("slapadd: %v\n%s", err, out)
	}
	port, tlsPort = FreePort(t), FreePort(t)
	var log strings.Builder
	slapd := exec.Command(Program(t, "slapd"), "-f", conf, "-d", "0", "-h", fmt.Sprintf("ldap://127.0.0.1:%d ldaps://127.0.0.1:%d", port, tlsPort))
	slapd.Stdout, slapd.Stderr = &log, &log
	a.must(slapd.Start())
	t.Cleanup(func() {
		_ = slapd.Process.Kill()
		_ = slapd.Wait()
		if t.Failed() {
			t.Log(log.String())
		}
	})
	Await(t, 20*time.Second, "slapd to answer", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", tlsPort))
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	return port, tlsPort
}
