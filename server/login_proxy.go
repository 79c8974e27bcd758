package server

import (
	"bufio"
	"bytes"
	"net"
	"net/netip"
	"slices"

	"github.com/pires/go-proxyproto"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// A proxy in front of pgherd, such as HAProxy or a cloud load balancer, sends the client's address in a
// PROXY protocol header at the very start of the connection.

const (
	maxProxyV1Length = 107 // maxProxyV1Length is the maximum length of a version 1 header.
	maxProxyV2Length = 4096
	proxySignature   = "\r\n\r\n\x00\r\nQUIT\n" // proxySignature starts a version 2 header.
)

// checkProxy returns an error unless a connection comes from one of the trusted proxies.
func checkProxy(proxy netip.Addr, trusted []netip.Prefix) error {
	if slices.ContainsFunc(trusted, func(p netip.Prefix) bool { return p.Contains(proxy) }) {
		return nil
	}
	return wire.Fatalf(sqlstate.InvalidAuthorization, "address %s may not connect to the PROXY protocol port", proxy).
		WithHint("This port accepts only the proxies listed in proxy_protocol.from. Clients must connect to an address " +
			"in the listen setting.")
}

// readProxyAddress reads the PROXY header and returns the client's address, or "" if it has none.
func readProxyAddress(readFull func([]byte) error) (string, error) {
	raw, err := readProxyHeader(readFull)
	if err != nil {
		return "", err
	}
	header, err := proxyproto.Read(bufio.NewReaderSize(bytes.NewReader(raw), len(raw)+1))
	if err != nil {
		return "", errNoProxyHeader()
	}
	if from, ok := header.SourceAddr.(*net.TCPAddr); ok && header.Command.IsProxy() {
		return from.AddrPort().String(), nil
	}
	return "", nil
}

func errNoProxyHeader() error {
	return wire.Fatalf(sqlstate.ProtocolViolation, "connection does not start with a valid PROXY protocol header").
		WithHint("Configure the proxy to send the header (HAProxy: send-proxy-v2), or connect to an address in the listen setting.")
}

// readProxyHeader reads exactly the bytes of the header, because the bytes that follow belong to the
// client's protocol.
func readProxyHeader(readFull func([]byte) error) ([]byte, error) {
	raw := make([]byte, len(proxySignature), maxProxyV1Length)
	if err := readFull(raw); err != nil {
		return nil, err
	}
	read := func(n int) error {
		raw = append(raw, make([]byte, n)...)
		return readFull(raw[len(raw)-n:])
	}
	if string(raw) == proxySignature {
		if err := read(4); err != nil { // version, family, length
			return nil, err
		}
		size := int(raw[14])<<8 | int(raw[15])
		if size > maxProxyV2Length {
			return nil, errNoProxyHeader()
		}
		return raw, read(size)
	}
	if !bytes.HasPrefix(raw, []byte("PROXY ")) {
		return nil, errNoProxyHeader()
	}
	for !bytes.HasSuffix(raw, []byte("\r\n")) {
		if len(raw) == maxProxyV1Length {
			return nil, errNoProxyHeader()
		}
		if err := read(1); err != nil {
			return nil, err
		}
	}
	return raw, nil
}
