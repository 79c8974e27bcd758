package sql

const (
	// DatabasesFingerprint returns a text that changes when a database is created, renamed or dropped.
	DatabasesFingerprint = "SELECT pg_catalog.sum(pg_catalog.hashnameextended(datname, oid::pg_catalog.int8))::pg_catalog.text FROM pg_catalog.pg_database"

	// Databases returns the name and OID of each database, and DatabasesFingerprint.
	Databases = "SELECT datname::pg_catalog.text, oid, (" + DatabasesFingerprint + ") FROM pg_catalog.pg_database"
)
