package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const ldapPeople = `dn: dc=example
objectClass: organization
objectClass: dcObject
o: example

dn: uid=ann,dc=example
objectClass: person
objectClass: uidObject
cn: Ann
sn: A
userPassword: ann's
`

// TestLDAP checks that a user in an LDAP directory can log in, and that the same password logs in to
// the node with either SCRAM or LDAP.
func TestLDAP(t *testing.T) {
	t.Parallel()
	port, _ := pgtest.OpenLDAP(t, pgtest.NewAuthority(t), ldapPeople, true)
	line := fmt.Sprintf("host all ann all ldap ldapserver=127.0.0.1 ldapport=%d ldapbasedn=\"dc=example\"\n", port)
	r := authRig(t, line, func(s *rigConfig) { s.AllowPlainPassword, s.pools.AllowPlainPassword = true, true })
	r.createRole("ann", "scram-sha-256", "PASSWORD 'ann''s'")
	for _, method := range []string{"scram-sha-256", strings.Fields(line)[4] + line[strings.Index(line, " ldapserver"):]} {
		r.setNodeHBA("host all all all " + method)
		r.server.Reconnect("")
		if got := r.tryLogin("ann", "bob's"); got != `28000 LDAP authentication failed for user "ann"` {
			t.Errorf("a wrong password: %s", got)
		}
		if got := r.tryLogin("ann", "ann's"); got != "ok" {
			t.Errorf("node with method %s: %s", strings.Fields(method)[0], got)
		}
	}
	if log := r.log.String(); strings.Contains(log, "ann's") || !strings.Contains(log, "Invalid Credentials") {
		t.Errorf("the log:\n%s", log)
	}
}
