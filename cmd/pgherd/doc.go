// Command pgherd runs in front of a PostgreSQL primary and its streaming standbys.
//
// This package parses the command line, handles signals, and calls the package that implements each
// command. The tests of the whole program are in cmd/e2e.
package main
