// Package wiring converts the sections of the configuration file into the components' own
// configurations. It starts nothing and keeps no state.
package wiring
