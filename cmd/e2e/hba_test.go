package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// compareWithNode gives pgherd and PostgreSQL the same HBA line and asserts that they agree. It reports
// whether PostgreSQL accepts the login.
func (r *portsRig) compareWithNode(line string, c credentials) bool {
	r.Helper()
	const trusted = "host all all all trust\nhost replication all all trust"
	r.nodeHBA(line + "\n" + trusted)
	theirs := postgresLogin(r.Context(), r.cluster.Node(0).Address(), "dbname=bench", "", c)
	r.nodeHBA(trusted)
	r.reload("hba.conf", line+"\n")
	if ours := r.postgresLogin("listen", "dbname=bench", "", c); (ours == nil) != (theirs == nil) {
		r.Errorf("%s\nPostgreSQL: %v\npgherd: %v", line, theirs, ours)
	}
	return theirs == nil
}

func startEncryptedNode(t *testing.T) *portsRig {
	authority := pgtest.NewAuthority(t)
	r := startPortsRigOn(t, authority, pgtest.Cluster(t, 0, pgtest.WithTLS(authority, "127.0.0.1")))
	r.cluster.Exec(0, "CREATE USER ann")
	return r
}

func TestLDAPMatchesPostgreSQL(t *testing.T) {
	t.Parallel()
	r := startEncryptedNode(t)
	var hasLDAP bool
	r.must(r.cluster.Conn(0).QueryRow(t.Context(), "SELECT setting LIKE '%--with-ldap%' FROM pg_config WHERE name = 'CONFIGURE'").Scan(&hasLDAP))
	if !hasLDAP {
		pgtest.Unavailable(t, "this PostgreSQL was built without LDAP")
	}
	port, _ := pgtest.OpenLDAP(t, r.authority, ldapEntries, true)
	for options, want := range map[string]bool{
		`ldapurl="@" ldapprefix="uid=" ldapsuffix=",dc=example"`:        true,
		`ldapurl="@/dc=example"`:                                        false,
		`ldapurl="@/dc=example?uid"`:                                    false,
		`ldapurl="@/uid=ann,dc=example"`:                                true,
		`ldapurl="@" ldapbasedn="dc=example"`:                           true,
		`ldapbasedn="dc=example" ldapurl="@"`:                           false,
		`ldapurl="@/dc=example?uid?base" ldaptls=0`:                     true,
		`ldapurl="@/dc=example?uid,sn?one"`:                             true,
		`ldapurl="@/dc=example?sn,uid?sub"`:                             false,
		`ldapurl="@/dc=example??SUBTREE"`:                               true,
		`ldapurl="@/uid=ann,dc=example??children"`:                      false,
		`ldapurl="@/dc=example??sub?uid=$username"`:                     true,
		`ldapurl="@/dc%3Dexample??sub?(&(sn=A)(uid=$username))"`:        true,
		`ldapurl="@/dc=example??sub?(%26(sn=B)(uid=$username))"`:        false,
		`ldapsearchattribute=sn ldapurl="@/dc=example??sub"`:            false,
		`ldapsearchfilter="(sn=A)" ldapurl="@/dc=example??sub"`:         true,
		`ldapurl="@/dc=example??sub" ldapbinddn="cn=reader,dc=example"`: false,
	} {
		line := "host all ann all ldap " + strings.ReplaceAll(options, "@", fmt.Sprint("ldap://127.0.0.1:", port))
		if got := r.compareWithNode(line, credentials{user: "ann", password: "in the directory", tls: true}); got != want {
			t.Errorf("%s: PostgreSQL lets the user in: %v", options, got)
		}
	}
}

func TestCertificateNamesMatchPostgreSQL(t *testing.T) {
	t.Parallel()
	r := startEncryptedNode(t)
	openssl := func(args ...string) string {
		out, err := exec.Command("openssl", args...).Output()
		if err != nil {
			t.Fatalf("openssl %v: %v", args, err)
		}
		return strings.TrimSuffix(string(out), "\n")
	}
	cert := certs.Files{Cert: filepath.Join(r.dir, "ann.crt"), Key: filepath.Join(r.dir, "ann.key")}
	for _, subject := range []string{
		"/DC=com/DC=example/OU=People/CN=ann",
		"/CN=ann/O=Corp, Inc./OU=a/OU=b/emailAddress=ann@example.com",
		"/C=DE/L=Köln/UID=7+CN=ann/title=#1 <a;b> ",
		"/CN=ann/CN=bob",
	} {
		openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-utf8", "-multivalue-rdn", "-subj", subject,
			"-CA", r.authority.CAFile(), "-CAkey", strings.TrimSuffix(r.authority.CAFile(), "crt")+"key", "-keyout", cert.Key, "-out", cert.Cert)
		name := strings.TrimPrefix(openssl("x509", "-in", cert.Cert, "-noout", "-subject", "-nameopt", "RFC2253"), "subject=")
		mapping := `people "` + name + `" ann` + "\n"
		r.write(r.cluster.ConfigFile(0, "pg_ident.conf"), mapping)
		r.reload("ident.conf", mapping)
		for _, options := range []string{"clientname=DN map=people", ""} {
			if !r.compareWithNode("hostssl all ann all cert "+options, credentials{user: "ann", tls: true, cert: cert}) {
				t.Errorf("PostgreSQL refuses %s with the options %q", name, options)
			}
		}
	}
}
