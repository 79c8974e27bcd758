// Package app assembles the components of a serving pgherd from its configuration and runs them. It is the
// only package that knows all of them.
//
// New builds the components (build.go), Run starts and stops them (app.go), and Reload passes a changed
// configuration to them (reload.go, nodes.go). Serve adds a takeover and the service manager. Signals and
// exit codes are left to the caller, so that tests and the demo can run an App too.
package app
