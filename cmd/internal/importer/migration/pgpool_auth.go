package migration

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"regexp"
	"slices"
)

// loadPasswords reads pool_passwd.
func (p *pgpoolConverter) loadPasswords() {
	file := p.params.get("pool_passwd", "pool_passwd")
	if file == "" {
		return
	}
	path := p.resolve(expandVariables(file))
	secrets, undecrypted, err := readPasswords(path, p.key)
	if _, named := p.params["pool_passwd"]; err != nil && (named || !errors.Is(err, fs.ErrNotExist)) {
		p.warn("pool_passwd was not imported: %v", err)
	}
	for _, user := range undecrypted {
		p.warn("%s: the password of %s is encrypted and could not be decrypted; specify the key file with --key-file", path, user)
	}
	p.secrets = secrets
}

// chooseMonitor chooses the monitor account. It takes the first of sr_check_user and health_check_user
// whose password is known, or else the first that is set.
func (p *pgpoolConverter) chooseMonitor() {
	for _, kind := range []string{"sr_check_", "health_check_"} {
		user := p.params.get(kind+"user", "")
		if user == "" || user == "nobody" { // The sample file has nobody as a placeholder.
			continue
		}
		password, err := decodeSecret(p.params.get(kind+"password", ""), p.key)
		if err == nil && password == "" {
			password = p.secrets[user] // Pgpool-II also falls back to pool_passwd.
		}
		if isHash(password) {
			password = ""
		}
		if p.monitor.User == "" || (p.monitor.Password == "" && password != "") {
			p.monitor = Login{user, password, cmp.Or(p.params.get(kind+"database", ""), "postgres")}
		}
	}
	if p.monitor.Database == "template1" {
		p.monitor.Database = "postgres"
		p.note("monitor.database is postgres, because pgherd's lasting connections to template1 would block CREATE DATABASE")
	}
}

// fitsPasswordFile matches a password that pgherd accepts in a file, where it rejects what looks like a mistake.
var fitsPasswordFile = regexp.MustCompile(`^[\w+/=!@%^&*.,-][^:\s]*$`)

func (p *pgpoolConverter) convertMonitor() {
	if p.monitor.User == "" {
		p.monitor = Login{User: monitorUser, Database: "postgres"}
		p.generateMonitor(p.section("monitor"))
		return
	}
	p.set("monitor.user", p.monitor.User, "")
	if p.monitor.Database != "postgres" {
		p.set("monitor.database", p.monitor.Database, "")
	}
	switch password := p.monitor.Password; {
	case password == "":
		p.warn("the password of the monitor role %s is empty, hashed or encrypted; if the nodes require it, set monitor.password_file", p.monitor.User)
	case fitsPasswordFile.MatchString(password):
		p.setFile("monitor.password_file", "monitor.password", password+"\n")
	default:
		p.set("monitor.password", password, "")
	}
}

// convertAuth configures pgherd to check the passwords that PostgreSQL checked behind Pgpool-II.
func (p *pgpoolConverter) convertAuth() {
	usesHBA := p.isOn(p.params, "enable_pool_hba")
	// This parameter admits users that are not in pool_passwd, but only without pool_hba.conf.
	clearText := p.isOn(p.params, "allow_clear_text_frontend_auth") && !usesHBA
	if clearText && len(p.secrets) == 0 {
		p.set("auth.type", "passthrough", "a node checks each client's password, as with allow_clear_text_frontend_auth")
		p.allowPlainPassword()
		p.warn("pgherd asks every client for a password, even where the nodes' pg_hba.conf says trust")
		return
	}
	method := "scram-sha-256"
	if len(p.secrets) == 0 || clearText || slices.ContainsFunc(slices.Collect(maps.Values(p.secrets)), md5Hash.MatchString) {
		method = "md5" // This uses SCRAM where the secret allows it.
	}
	p.set("auth.type", method, "")
	if len(p.secrets) > 0 {
		p.setFile("auth.users_file", "users.txt", formatUsersFile(p.secrets))
	}
	if len(p.secrets) == 0 || (clearText && !isHash(p.secrets[p.monitor.User])) {
		p.set("auth.query_user", p.monitor.User, "")
		if p.monitor.Database != "postgres" {
			p.set("auth.database", p.monitor.Database, "")
		}
		p.warn("pgherd admits every role that knows its password, which it looks up on the nodes as %s; clients need their "+
			"password even where the nodes' pg_hba.conf says trust", p.monitor.User)
	} else {
		p.warn("pgherd admits only the users of pool_passwd, and asks for their password even where the nodes' pg_hba.conf says " +
			"trust; to admit other roles, add them to users.txt or set auth.query_user")
	}
	if !usesHBA {
		return
	}
	p.set("auth.type", "hba", "")
	if contents, ok := p.readNamedFile("auth.hba_file", "pool_hba.conf"); ok {
		p.setHBA(p.requirePasswords(p.parseHBA(p.sibling("pool_hba.conf"), contents), method))
	}
}

// convertTLS converts the ssl parameters, which apply to both clients and nodes in Pgpool-II.
func (p *pgpoolConverter) convertTLS() {
	if !p.isOn(p.params, "ssl") {
		p.set("tls.server.sslmode", "disable", "with ssl = off, Pgpool-II used no TLS to the nodes either")
		return
	}
	if p.params.get("ssl_cert", "") != "" { // Without a certificate, ssl applies only to the nodes.
		p.set("tls.client.sslmode", "prefer", "")
		for _, name := range []string{"ssl_cert", "ssl_key", "ssl_ca_cert", "ssl_crl_file"} {
			if s := p.params[name]; s.value != "" {
				p.convertGeneric(s)
			}
		}
		p.note("the operating system user of pgherd must be able to read ssl_key")
	}
	if s := p.params["ssl_ciphers"]; s.value != "" && s.value != "HIGH:MEDIUM:+3DES:!aNULL" {
		p.convertCiphers("tls.client.ciphers", s)
	}
	if s := p.params["ssl_ca_cert"]; s.value != "" {
		p.set("tls.server.sslmode", "verify-ca", "")
		p.set("tls.server.ca_file", s.value, "")
		p.warn("%s: pgherd verifies the nodes' certificates, as Pgpool-II did, but it also refuses nodes that offer no TLS", s.location)
	}
	for _, name := range []string{"ssl_ca_cert_dir", "ssl_passphrase_command"} {
		if s := p.params[name]; s.value != "" {
			p.warn("%s: %s was not imported; pgherd needs the authorities in one file, and a key without a passphrase", s.location, name)
		}
	}
}
