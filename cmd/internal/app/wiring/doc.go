// Package wiring gives each component its sections of the configuration file, and the values that are derived
// from them. It has no defaults of its own, starts nothing and keeps no state.
package wiring
