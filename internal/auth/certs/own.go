package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/abortive"
	"github.com/pgherd/pgherd/internal/cluster"
)

// nodeStores maps the files that LoadNodeTLS has read to their *Store. A key is a Files with either Cert
// and Key, or CA. The map belongs to the process, because pgherd's own connections are described by
// connection strings, which name files.
var nodeStores sync.Map

func registerNodeStore(s *Store) {
	for _, key := range []Files{{Cert: s.files.Cert, Key: s.files.Key}, {CA: s.files.CA}} {
		if key != (Files{}) {
			nodeStores.Store(key, s)
		}
	}
}

// loadedFor returns the last valid key pair and CA file that info names. Each is nil unless LoadNodeTLS
// has read it.
func loadedFor(info cluster.Conninfo) (pair, ca *loadedFiles) {
	find := func(key Files) *loadedFiles {
		if s, found := nodeStores.Load(key); found {
			return s.(*Store).current.Load()
		}
		return nil
	}
	return find(Files{Cert: info.Get("sslcert"), Key: info.Get("sslkey")}), find(Files{CA: info.Get("sslrootcert")})
}

// ConnConfig replaces pgx.ParseConfig for the connections of package node. It uses the last valid
// contents of the files that conninfo names, so that a damaged file does not look like a failed node.
// It also applies cluster.ServerNameParameter, and makes the connection abortive. The result is for one
// connection.
func ConnConfig(conninfo string) (*pgx.ConnConfig, error) {
	info, _ := cluster.ParseConninfo(conninfo) // pgx reports a syntax error.
	pair, ca := loadedFor(info)
	// An empty value keeps pgx from reading the file, and also the default file in the home directory.
	if pair != nil {
		info = append(info.Without("sslcert", "sslkey"), cluster.Parameter{Key: "sslcert"}, cluster.Parameter{Key: "sslkey"})
	}
	if mode := info.Get("sslmode"); mode != VerifyCA.String() && mode != VerifyFull.String() {
		ca = nil // In the other modes, pgx verifies the node only if it reads the file itself.
	}
	if ca != nil {
		info = append(info.Without("sslrootcert"), cluster.Parameter{Key: "sslrootcert"})
	}
	if pair != nil || ca != nil {
		conninfo = info.String()
	}
	config, err := pgx.ParseConfig(conninfo)
	if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		invalid.ConnString = "***" // pgx quotes the string, and may fail to find the password in it.
	}
	if err != nil {
		return nil, err
	}
	abortive.Configure(&config.Config)
	name := config.RuntimeParams[cluster.ServerNameParameter]
	delete(config.RuntimeParams, cluster.ServerNameParameter)
	apply := func(c *tls.Config, host string, port uint16) {
		if c == nil {
			return
		}
		if name != "" {
			c.ServerName = name
		}
		if pair != nil {
			c.Certificates = pair.certificates
		}
		if ca != nil {
			c.RootCAs, c.VerifyConnection = ca.cas, presented.recorder(cluster.Node{Host: host, Port: int(port)}.Address())
		}
	}
	apply(config.TLSConfig, config.Host, config.Port)
	for _, f := range config.Fallbacks {
		apply(f.TLSConfig, f.Host, f.Port)
	}
	return config, nil
}

// ReadFiles returns the last valid contents of the files that info names in sslrootcert, sslcert and
// sslkey, by parameter. It serves programs that must log in as pgherd does.
func ReadFiles(info cluster.Conninfo) (contents map[string][]byte, err error) {
	contents = map[string][]byte{}
	pair, ca := loadedFor(info)
	if pair != nil {
		contents["sslcert"], contents["sslkey"] = pair.certPEM, pair.keyPEM
	}
	if ca != nil {
		contents["sslrootcert"] = ca.caPEM
	}
	for _, key := range []string{"sslrootcert", "sslcert", "sslkey"} {
		// A value that is no absolute path is empty, or a keyword such as "system".
		if path := info.Get(key); contents[key] == nil && filepath.IsAbs(path) {
			if contents[key], err = os.ReadFile(path); err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
		}
	}
	return contents, nil
}
