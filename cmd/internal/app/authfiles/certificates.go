package authfiles

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// Certificates holds the TLS certificates for client connections and for connections to the nodes.
type Certificates struct {
	Clients *certs.ClientTLS // Clients is nil if TLS is disabled for clients.
	Nodes   *certs.NodeTLS
	HTTP    *certs.Store // HTTP is nil unless the process serves HTTPS. LoadCertificates does not set it.
}

// LoadCertificates reads the files of the tls section.
func LoadCertificates(c config.TLS) (Certificates, error) {
	var both Certificates
	var clientErr, nodeErr error
	if c.Client.SSLMode != config.SSLDisable {
		both.Clients, clientErr = certs.LoadClientTLS(certs.Mode(c.Client.SSLMode), certFilesOf(c.Client), minTLSVersion(c.Client), c.Client.CipherSuites()...)
	}
	both.Nodes, nodeErr = certs.LoadNodeTLS(certFilesOf(c.Server.TLSSide), minTLSVersion(c.Server.TLSSide), c.Server.CipherSuites()...)
	return both, errors.Join(prefixError("tls.client", clientErr), prefixError("tls.server", nodeErr))
}

func prefixError(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", key, err)
}

// HTTPCertificate reads http.cert_file and http.key_file. It returns nil if they are not set.
func HTTPCertificate(c config.HTTP) (*certs.Store, error) {
	if c.CertFile == "" {
		return nil, nil
	}
	s, err := certs.Load(certs.Files{Cert: c.CertFile, Key: c.KeyFile})
	return s, prefixError("http", err)
}

// stores yields the files that are in use, by their section of the configuration.
func (c Certificates) stores(yield func(section string, s *certs.Store) bool) {
	if c.Clients != nil && !yield("tls.client", c.Clients.Store) {
		return
	}
	if c.Nodes != nil && !yield("tls.server", c.Nodes.Store) {
		return
	}
	if c.HTTP != nil {
		yield("http", c.HTTP)
	}
}

// Reload reads the files again, for new connections. The previous contents of an invalid file stay in
// use.
func (c Certificates) Reload() (err error) {
	for section, s := range c.stores {
		err = errors.Join(err, prefixError(section, s.Reload()))
	}
	return err
}

// Warnings reports the files that were refused, and the certificates in use that expire soon. It does
// not block.
func (c Certificates) Warnings(now time.Time, nodes []cluster.Node) (all []report.CertificateWarning) {
	add := func(section string, found []certs.Warning) {
		for _, w := range found {
			all = append(all, report.CertificateWarning{Section: section, Text: w.Text, Hint: w.Hint, Urgent: w.Urgent, Expired: w.Expired})
		}
	}
	if c.Clients != nil {
		add("tls.client", c.Clients.Warnings(now))
	}
	if c.Nodes != nil {
		add("tls.server", c.Nodes.Warnings(now, nodes))
	}
	if c.HTTP != nil {
		add("http", c.HTTP.Warnings(now))
	}
	return all
}

// watchInterval is how often Watch looks for changed files.
const watchInterval = time.Second

// Watch rereads the files when they change, until ctx ends. It logs each change, and each urgent warning
// when it first applies. nodes returns the nodes to which the process connects.
func (c Certificates) Watch(ctx context.Context, nodes func() []cluster.Node, log hclog.Logger) {
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	versions := map[string]uint64{}
	var logged []report.CertificateWarning
	for tick := 0; ; tick++ {
		changed := false
		for section, s := range c.stores {
			s.Refresh(time.Now())
			if before := versions[section]; before != s.Version() {
				versions[section], changed = s.Version(), true
				if before != 0 {
					log.Info("reread the certificate files", "section", section)
				}
			}
			changed = changed || s.Refused()
		}
		if changed || tick%60 == 0 { // Verifying the nodes' certificates takes too long for every tick.
			warnings := c.Warnings(time.Now(), nodes())
			for _, w := range warnings {
				if w.Urgent && !slices.Contains(logged, w) {
					log.Warn("a certificate needs attention", "section", w.Section, "problem", w.Text, "hint", w.Hint)
				}
			}
			logged = warnings
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func certFilesOf(s config.TLSSide) certs.Files {
	return certs.Files{Cert: s.CertFile, Key: s.KeyFile, CA: s.CAFile, CRL: s.CRLFile}
}

func minTLSVersion(s config.TLSSide) uint16 {
	if s.MinVersion == config.TLS13 {
		return tls.VersionTLS13
	}
	return tls.VersionTLS12
}
