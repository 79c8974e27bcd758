// Package pgtest creates real, temporary PostgreSQL clusters for tests, and provides the helpers that
// such tests share. Only tests may import it.
//
// Cluster starts a primary (node 0) and streaming standbys in a temporary directory, and removes
// everything when the test ends. Await polls a condition. Run fails a package whose tests leak
// goroutines. A test that fails prints the backends of its nodes, its goroutines, and what its rig has added
// with OnFailure.
//
// A Shape is one way in which administrators set up a cluster: where the configuration files are, how
// standbys are named, and how nodes reach each other. Each test is assigned a shape by its name and
// seed, so that all shapes are covered. A test that needs a specific shape uses WithShape.
//
// On a host without PostgreSQL the test fails, because a skipped test proves nothing. Only go test
// -short skips tests that need servers. The servers run with fsync=off unless WithFsync is given, so
// they survive kill -9 but not a power failure. If the tests run as root, the servers run as the user
// postgres.
//
// The first cluster on a host leaves a template in the temporary directory, which later clusters copy.
// They therefore share a system identifier, unless WithNewSystem is given.
//
// Methods without an error result end the test on failure, so they must be called from the test's own
// goroutine.
package pgtest
