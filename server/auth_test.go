package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// TestMethodsAndSecrets checks that each authentication method, with each form of secret, rejects wrong
// passwords and lets the right one through to the node. The exception is SCRAM with an md5 secret,
// which always fails.
func TestMethodsAndSecrets(t *testing.T) {
	t.Parallel()
	r := authRig(t, "host all /^password_ all password\nhost all /^md5_ all md5\nhost all /^scram_ all scram-sha-256\n",
		func(s *rigConfig) { s.AllowPlainPassword = true })
	secrets := map[string]config.Secret{}
	names := []string{}
	for _, method := range []string{"password", "md5", "scram"} {
		for _, form := range []string{"plain", "md5", "scram"} {
			name := method + "_" + form
			encryption := "scram-sha-256"
			if form == "md5" {
				encryption = "md5"
			}
			secret := r.createRole(name, encryption, "PASSWORD 's3crét'")
			if form == "plain" {
				secret = "s3crét"
			}
			secrets[name] = config.NewSecret(secret)
			names = append(names, name)
		}
	}
	r.server.auth.Users().Replace(secrets)
	for _, name := range names {
		refused := "28P01 password authentication failed for user \"" + name + "\""
		want := "ok"
		if name == "scram_md5" {
			want = refused
		}
		for _, wrong := range []string{"wrong", "s3crét ", secrets[name].Reveal() + "x"} {
			if got := r.tryLogin(name, wrong); got != refused {
				t.Errorf("%s with a wrong password: %s", name, got)
			}
		}
		if got := r.tryLogin(name, "s3crét"); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	for _, name := range []string{"password_nobody", "md5_nobody", "scram_nobody"} {
		if got := r.tryLogin(name, ""); got != "28P01 "+auth.PasswordFailed(name).Message {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestHBADecides(t *testing.T) {
	t.Parallel()
	r := authRig(t, "host bench bench 127.0.0.0/8 trust\nhost all mallory all reject\nhostssl all all all cert\nhost all plain all password\n")
	host := `host "127.0.0.1", user `
	for user, want := range map[string]string{
		"bench":   "ok",
		"mallory": "28000 pg_hba.conf rejects connection for " + host + `"mallory", database "bench", no encryption`,
		"eve":     "28000 no pg_hba.conf entry for " + host + `"eve", database "bench", no encryption`,
		"plain":   "28000 a cleartext password is only accepted over TLS",
	} {
		if got := r.tryLogin(user, "bench"); got != want {
			t.Errorf("%s: got %s, want %s", user, got, want)
		}
	}
}

// TestUnknownUsersLookAlike checks that a failed login does not reveal whether the user exists: the
// messages and the error are the same, and the salt is stable.
func TestUnknownUsersLookAlike(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	type view struct{ frames, salt, code string }
	observe := func(user string) view {
		c := r.dialRaw()
		c.send(wire.AppendStartup(nil, "user", user, "database", "bench"))
		frames := c.next()
		x := wire.NewClientExchange(func(salt []byte, n int) (wire.ClientKeys, error) { return wire.DeriveKeys("wrong", salt, n) })
		c.send(wire.AppendSASLInitial(nil, wire.ScramSHA256, x.First()))
		_, body, err := c.frame()
		if err != nil {
			t.Fatal(err)
		}
		_, first, _ := wire.ParseAuth(body)
		parts := strings.Split(string(first), ",")
		final, err := x.Final(first)
		if err != nil {
			t.Fatal(err)
		}
		c.send(wire.AppendFrame(nil, wire.Password, final))
		return view{frames + fmt.Sprint(len(parts[0]), len(parts[1]), parts[2]), parts[1], c.until('E')}
	}
	known, again := observe("bench"), observe("bench")
	unknown, unknownAgain := observe("nobody"), observe("nobody")
	if known.salt != again.salt || unknown.salt != unknownAgain.salt || known.salt == unknown.salt {
		t.Errorf("salts: %s %s, %s %s", known.salt, again.salt, unknown.salt, unknownAgain.salt)
	}
	if known.frames != unknown.frames || known.code != unknown.code {
		t.Errorf("known %+v, unknown %+v", known, unknown)
	}
}

// TestScramPassThrough checks that the key recovered from a client's SCRAM proof logs in to the node,
// and that the client gets a clear error if there is no matching key.
func TestScramPassThrough(t *testing.T) {
	t.Parallel()
	r := authRig(t, "host all careless all trust\nhost all all all scram-sha-256\n")
	own := r.createRole("own", "scram-sha-256", "PASSWORD 'pw'")
	r.createRole("other", "scram-sha-256", "PASSWORD 'pw'")
	careless := r.createRole("careless", "scram-sha-256", "PASSWORD 'pw'")
	r.server.auth.Users().Replace(map[string]config.Secret{"own": config.NewSecret(own), "other": config.NewSecret(own), "careless": config.NewSecret(careless)})
	if got := r.tryLogin("own", "pw"); got != "ok" {
		t.Errorf("the node's own secret: %s", got)
	}
	for _, user := range []string{"other", "careless"} {
		if got := r.tryLogin(user, "pw"); !strings.HasPrefix(got, "28P01 the node requires SCRAM authentication, but pgherd has no password or matching SCRAM key") {
			t.Errorf("%s: got %s", user, got)
		}
	}
	v, err := wire.ParseVerifier(own)
	if err != nil {
		t.Fatal(err)
	}
	r.server.auth.Users().Replace(map[string]config.Secret{"own": config.NewSecret(own)})
	if _, known := r.server.auth.Users().ServerKeys("own", v.Salt, v.Iterations); !known {
		t.Error("reading the same file again lost the user's key")
	}
	r.server.auth.Users().Replace(map[string]config.Secret{"own": config.NewSecret(careless)})
	v, err = wire.ParseVerifier(careless)
	if err != nil {
		t.Fatal(err)
	}
	if _, known := r.server.auth.Users().ServerKeys("own", v.Salt, v.Iterations); known {
		t.Error("the key outlived the secret")
	}
}

func TestPlainPasswordToNodes(t *testing.T) {
	t.Parallel()
	for _, allow := range []bool{false, true} {
		r := authRig(t, "host all all all scram-sha-256\n", func(s *rigConfig) { s.pools.AllowPlainPassword = allow })
		r.createRole("open", "scram-sha-256", "PASSWORD 'pw'")
		r.setNodeHBA("host all all all password")
		r.server.auth.Users().Replace(map[string]config.Secret{"open": config.NewSecret("pw")})
		want := "ok"
		if !allow {
			want = "28P01 the node requested a cleartext password on a connection without TLS"
		}
		if got := r.tryLogin("open", "pw"); got != want {
			t.Errorf("allowed %v: %s", allow, got)
		}
	}
}

func TestAuthQuery(t *testing.T) {
	t.Parallel()
	r := authRig(t, "host all /^md5 all md5\nhost all all all scram-sha-256\n")
	// The query must not read a table that shadows the system catalog.
	r.cluster.Exec(0, "CREATE TABLE public.pg_authid AS SELECT * FROM pg_catalog.pg_authid LIMIT 0; ALTER ROLE bench SET search_path = public, pg_catalog")
	r.server.auth.Users().SetLookup(r.authQuery(defaultQuery), time.Hour)
	r.syncLoops()
	injection := `x' OR rolname = 'bench' --`
	r.createRole("scram user", "scram-sha-256", "PASSWORD 'pw'")
	r.createRole("md5user", "md5", "PASSWORD 'pw'")
	r.createRole(injection, "scram-sha-256", "PASSWORD 'pw'")
	r.createRole("expired", "scram-sha-256", "PASSWORD 'pw' VALID UNTIL '2001-01-01'")
	r.createRole("locked", "scram-sha-256", "PASSWORD 'pw'")
	r.cluster.Exec(0, "ALTER ROLE locked NOLOGIN")
	for user, want := range map[string]string{"scram user": "ok", "md5user": "ok", injection: "ok",
		"locked": "28000 " + wire.Fatalf("28000", "role %q is not permitted to log in", "locked").Message, "expired": "", "nobody": "", strings.Repeat("long", 100): ""} {
		if want == "" {
			want = "28P01 " + auth.PasswordFailed(user).Message
		}
		if got := r.tryLogin(user, "pw"); got != want {
			t.Errorf("%s: got %s, want %s", user, got, want)
		}
	}
	if got, want := r.tryLogin("locked", "guess"), "28P01 "+auth.PasswordFailed("locked").Message; got != want {
		t.Errorf("wrong password for a NOLOGIN role: got %s, want %s", got, want)
	}
	if got := r.tryLogin("bench", "bench"); got != "ok" {
		t.Errorf("a user from the users file: %s", got)
	}
}

// TestAuthQuerySeesNewPasswords checks that a new password works once the cached secret has been
// invalidated.
func TestAuthQuerySeesNewPasswords(t *testing.T) {
	t.Parallel()
	r := authRig(t, "host all all all scram-sha-256\n")
	r.server.auth.Users().SetLookup(r.authQuery(defaultQuery), time.Hour)
	r.syncLoops()
	r.createRole("app", "scram-sha-256", "PASSWORD 'old'")
	if got := r.tryLogin("app", "old"); got != "ok" {
		t.Fatal(got)
	}
	r.cluster.Exec(0, "ALTER ROLE app PASSWORD 'new'")
	r.server.auth.Users().NoteFailedLogin("app", time.Now().Add(time.Minute)) // This simulates a later failed login.
	if got := r.tryLogin("app", "new"); got != "ok" {
		t.Error(got)
	}
}

func TestAuthQueryAnswersAreChecked(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for query, want := range map[string]string{
		"SELECT $1::text":                                                  "auth.query returned 1 columns, expected two: the user name and the secret",
		"SELECT 'bench', 'x' WHERE $1::text <> ''":                         "auth.query returned a different user than the one requested",
		"SELECT NULL::text, 'x' WHERE $1::text <> ''":                      "auth.query returned a different user than the one requested",
		"SELECT $1::text, g::text FROM pg_catalog.generate_series(1, 2) g": "auth.query returned 2 rows for one user",
		"SELECT secret($1)":                                                `node 0: auth.query: ERROR: function secret(unknown) does not exist`,
		"SELECT $1::text, NULL::text":                                      "",
	} {
		found, err := r.authQuery(query).Secret(t.Context(), users.Scope{}, "app")
		if found != (users.LookupResult{}) || (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: found %v, %v", query, found, err)
		}
	}
	r.publish(cluster.NoNode)
	r.changeTopology(func(s *cluster.Snapshot) { s.Nodes[0].Status = cluster.Down })
	if _, err := r.authQuery(defaultQuery).Secret(t.Context(), users.Scope{}, "bench"); err == nil || err.Error() != "no node is in service" {
		t.Errorf("without nodes: %v", err)
	}
}

// TestMalformedLogins checks that an invalid message during authentication ends the connection with a
// protocol violation error.
func TestMalformedLogins(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	start := wire.AppendStartup(nil, "user", "bench", "database", "bench")
	scram := func(first string) []byte { return wire.AppendSASLInitial(nil, wire.ScramSHA256, []byte(first)) }
	for name, bytes := range map[string][]byte{
		"query":            wire.AppendQuery(nil, "SELECT 1"),
		"huge message":     {'p', 0x3f, 0xff, 0xff, 0xff},
		"negative length":  {'p', 0xff, 0xff, 0xff, 0xff},
		"tiny length":      {'p', 0, 0, 0, 3},
		"no SASL":          wire.AppendFrame(nil, wire.Password, "bench\x00"),
		"lying length":     wire.AppendFrame(nil, wire.Password, "SCRAM-SHA-256\x00\xff\xff\xff\xffn,,n=,r=x"),
		"other mechanism":  wire.AppendSASLInitial(nil, "PLAIN", []byte("x")),
		"channel binding":  scram("p=tls-server-end-point,,n=,r=x"),
		"no nonce":         scram("n,,n="),
		"proof at once":    concat(scram("n,,n=,r=x"), wire.AppendFrame(nil, wire.Password, "c=biws,r=x,p=AAAA")),
		"no proof":         concat(scram("n,,n=,r=x"), wire.AppendFrame(nil, wire.Password, "c=biws,r=x")),
		"empty everything": concat(scram("n,,n=,r=x"), wire.AppendFrame(nil, wire.Password, "")),
	} {
		c := r.dialRaw()
		c.send(start, bytes)
		if got := c.until('E'); !strings.HasSuffix(got, "E:08P01") {
			t.Errorf("%s: %s", name, got)
		}
		if got := c.next(); got != "closed" {
			t.Errorf("%s: then %s", name, got)
		}
	}
	if got := r.tryLogin("bench", "bench"); got != "ok" {
		t.Errorf("afterwards: %s", got)
	}
}
