// Package certs loads certificates, keeps them current, and builds crypto/tls configurations from them.
//
// A Store holds the last valid contents of a set of files. No connection reads a file itself, so a file
// that is being replaced, or is damaged, interrupts nothing. The owner of a Store calls Refresh
// regularly. An open connection keeps the configuration with which it was made.
//
// ClientTLS is for connections from clients to pgherd, and NodeTLS for pooled connections to the nodes.
// pgherd's own connections to the nodes get the same contents through ConnConfig.
//
// Caveat: Go matches a host name only against a certificate's subject alternative names, not against
// its common name.
package certs
