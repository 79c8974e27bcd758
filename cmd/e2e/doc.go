// Package e2e holds only tests, which run the whole program in front of real PostgreSQL clusters. Each
// file has one topic.
//
// A rig (rig_test.go) runs pgherd inside the test process. A processRig (signal_test.go) runs the built
// program, for tests that signal or kill it.
package e2e
