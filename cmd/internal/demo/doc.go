// Package demo implements pgherd demo. It creates a primary and its standbys in one directory on this
// host, and runs pgherd in front of them.
package demo
