// Package migration converts the configuration of PgBouncer, Pgpool-II, Patroni or HAProxy to a pgherd
// configuration that behaves as the original did.
//
// Each file is parsed by the rules of its own program, and a default of that program counts like a
// line in the file. Every setting has one of four outcomes: it is converted, it becomes a warning
// because clients will notice a difference, it is listed as having no counterpart, or the whole file is
// refused.
//
// The package reads files and writes none. It reaches other hosts only through Network.
package migration
