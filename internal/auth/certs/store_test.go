package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const day = 24 * time.Hour

// issued is a certificate with its key.
type issued struct {
	tls.Certificate
	cert, key []byte // cert and key are in PEM format.
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// issue returns a certificate for the host db that is valid between two offsets from now. It is
// self-signed if by is nil. It has the key of sameKey, or a new one if that is nil.
func issue(name string, from, to time.Duration, by, sameKey *issued) *issued {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	if sameKey != nil {
		key = sameKey.PrivateKey.(*ecdsa.PrivateKey)
	}
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{"db"}, NotBefore: time.Now().Add(from), NotAfter: time.Now().Add(to),
		IsCA: by == nil, BasicConstraintsValid: true}
	parent, signer := c, any(key)
	if by != nil {
		parent, signer = by.Leaf, by.PrivateKey
	}
	i := &issued{cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer))}),
		key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})}
	i.Certificate = must(tls.X509KeyPair(i.cert, i.key))
	return i
}

// replace gives a file new contents and a new inode.
func replace(t *testing.T, path string, parts ...[]byte) {
	t.Helper()
	if err := os.WriteFile(path+".new", bytes.Join(parts, nil), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func writeFiles(t *testing.T, own *issued, authorities ...*issued) Files {
	t.Helper()
	dir := t.TempDir()
	f := Files{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	replace(t, f.Cert, own.cert)
	replace(t, f.Key, own.key)
	var bundle [][]byte
	for _, ca := range authorities {
		bundle = append(bundle, ca.cert)
	}
	replace(t, f.CA, bundle...)
	return f
}

// TestRefresh replaces the files step by step, and checks after each step what is in use.
func TestRefresh(t *testing.T) {
	ca, otherCA := issue("ca", -day, 90*day, nil, nil), issue("other", -day, 90*day, nil, nil)
	first, second := issue("first", -day, 90*day, ca, nil), issue("second", -day, 90*day, ca, nil)
	expired, early := issue("expired", -2*day, -day, ca, second), issue("early", time.Hour, 90*day, ca, second)
	f := writeFiles(t, first, ca)
	c := must(LoadClientTLS(Require, f, 0))
	for _, step := range []struct {
		path        string
		contents    []byte // contents is nil to remove the file.
		later       time.Duration
		own         *issued
		authorities int
		refusal     string
	}{
		{f.Cert, second.cert, 0, first, 1, "does not match"},
		{f.CA, slices.Concat(ca.cert, otherCA.cert), 0, first, 2, "does not match"},
		{f.Key, second.key, 0, second, 2, ""},
		{f.CA, slices.Concat(ca.cert, otherCA.cert[:100]), 0, second, 2, "incomplete"},
		{f.CA, nil, 0, second, 2, "no such file"},
		{f.CA, expired.cert, 0, second, 2, "expired at"},
		{f.CA, ca.cert, 0, second, 1, ""},
		{f.Cert, []byte{}, 0, second, 1, "empty"},
		{f.Cert, second.cert[:100], 0, second, 1, "incomplete"},
		{f.Cert, expired.cert, 0, second, 1, "expired at"},
		{f.Cert, early.cert, 0, second, 1, "not valid before"},
		{"", nil, 2 * time.Hour, early, 1, ""},
	} {
		if step.contents != nil {
			replace(t, step.path, step.contents)
		} else if step.path != "" {
			must(0, os.Remove(step.path))
		}
		c.Refresh(time.Now().Add(step.later))
		own, warnings := c.Config().Certificates[0].Leaf, fmt.Sprint(c.Warnings(time.Now()))
		if n := len(c.current.Load().authorities); !own.Equal(step.own.Leaf) || n != step.authorities ||
			!strings.Contains(warnings, step.refusal) || step.refusal == "" && warnings != "[]" {
			t.Fatalf("expecting %q: %s and %d CAs are in use, with the warnings %s", step.refusal, own.Subject, n, warnings)
		}
	}
}

// handshake connects as ConnConfig describes to a node with the given certificate. It returns the
// certificate that the node has received.
func handshake(t *testing.T, info cluster.Conninfo, node *issued) (*x509.Certificate, error) {
	t.Helper()
	config, err := ConnConfig(info.String())
	if err != nil {
		return nil, err
	}
	if name := config.RuntimeParams[cluster.ServerNameParameter]; name != "" {
		t.Errorf("the node would receive the server name %q as a parameter", name)
	}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	client := must(net.Dial("tcp", listener.Addr().String()))
	defer client.Close()
	server := tls.Server(must(listener.Accept()), &tls.Config{Certificates: []tls.Certificate{node.Certificate}, ClientAuth: tls.RequireAnyClientCert})
	defer server.Close()
	done := make(chan error)
	go func() { done <- server.Handshake() }()
	err = tls.Client(client, config.TLSConfig).Handshake()
	if serverErr := <-done; err != nil || serverErr != nil {
		return nil, fmt.Errorf("client: %v, node: %v", err, serverErr)
	}
	return server.ConnectionState().PeerCertificates[0], nil
}

func nodeWith(f Files, mode string, port int) cluster.Node {
	return cluster.Node{Host: "127.0.0.1", Port: port, ServerName: "db", SSL: cluster.SSL{Mode: mode, RootCert: f.CA, Cert: f.Cert, Key: f.Key}}
}

// TestOwnConnections checks that pgherd's own connections survive damaged files, use renewed ones, and
// still verify the node.
func TestOwnConnections(t *testing.T) {
	for _, mode := range []string{"prefer", "require", "verify-ca", "verify-full"} {
		ca, nextCA := issue("ca", -day, day, nil, nil), issue("next", -day, day, nil, nil)
		own, nextOwn := issue("own", -day, day, ca, nil), issue("next own", -day, day, nextCA, nil)
		node, nextNode := issue("node", -day, day, ca, nil), issue("node", -day, day, nextCA, nil)
		f := writeFiles(t, own, ca)
		n, info := must(LoadNodeTLS(f, 0)), nodeWith(f, mode, 1).OwnConninfo(cluster.Credentials{User: "pgherd"})
		verifies := strings.HasPrefix(mode, "verify-")
		expect := func(own, trusted, stranger *issued) {
			t.Helper()
			n.Refresh(time.Now())
			if got, err := handshake(t, info, trusted); err != nil || !got.Equal(own.Leaf) {
				t.Errorf("%s: the node did not receive %s: %v", mode, own.Leaf.Subject, err)
			}
			if _, err := handshake(t, info, stranger); (err != nil) != verifies {
				t.Errorf("%s: a node of another CA: %v", mode, err)
			}
			if copies := must(ReadFiles(info)); !bytes.Equal(copies["sslkey"], own.key) || (copies["sslrootcert"] != nil) != verifies {
				t.Errorf("%s: ReadFiles returned other contents", mode)
			}
		}
		replace(t, f.CA, []byte("junk"))
		must(0, os.Remove(f.Key))
		expect(own, node, nextNode)
		replace(t, f.CA, nextCA.cert)
		replace(t, f.Cert, nextOwn.cert)
		replace(t, f.Key, nextOwn.key)
		expect(nextOwn, nextNode, node)
	}
}

func describe(all []Warning) string {
	var names []string
	for _, w := range all {
		name, _, _ := strings.Cut(strings.TrimPrefix(w.Text, `the certificate "CN=`), `"`)
		names = append(names, name+map[bool]string{true: "!"}[w.Urgent])
	}
	return strings.Join(names, " ")
}

// TestExpiry checks which certificates get a warning. An exclamation mark stands for an urgent one.
func TestExpiry(t *testing.T) {
	ca, old := issue("ca", -day, 90*day, nil, nil), issue("old", -90*day, 2*day, nil, nil)
	renewed, gone := issue("old", -day, 90*day, nil, old), issue("gone", -90*day, -day, nil, nil)
	good := issue("good", -day, 90*day, ca, nil)
	for i, c := range []struct {
		own, node      *issued
		authorities    []*issued
		clients, nodes string
	}{
		{good, good, []*issued{ca, gone}, "", ""},
		{issue("own", -80*day, 10*day, ca, nil), good, []*issued{ca}, "own", "own"},
		{issue("own", -80*day, 4*day, ca, nil), good, []*issued{ca}, "own!", "own!"},
		{issue("own", -time.Hour, day, ca, nil), good, []*issued{ca}, "own", "own"},
		{issue("own", -2*day, -day, ca, nil), good, []*issued{ca}, "own!", "own!"},
		{good, issue("node", -80*day, day, ca, nil), []*issued{ca}, "", "node!"},
		{good, good, []*issued{old, ca}, "old!", ""},
		{good, issue("node", -day, 90*day, old, nil), []*issued{old, ca}, "old!", "old!"},
		{good, issue("node", -day, 90*day, old, nil), []*issued{old, renewed}, "", ""},
		{good, nil, []*issued{gone}, "gone!", "gone!"},
	} {
		f := writeFiles(t, c.own, c.authorities...)
		clients, nodes, node := must(LoadClientTLS(Require, f, 0)), must(LoadNodeTLS(f, 0)), nodeWith(f, "verify-full", 100+i)
		if c.node != nil {
			must(handshake(t, node.OwnConninfo(cluster.Credentials{User: "pgherd"}), c.node))
		}
		if got := describe(clients.Warnings(time.Now())); got != c.clients {
			t.Errorf("case %d, clients: got %q, want %q", i, got, c.clients)
		}
		if got := describe(nodes.Warnings(time.Now(), []cluster.Node{node})); got != c.nodes {
			t.Errorf("case %d, nodes: got %q, want %q", i, got, c.nodes)
		}
	}
}
