package sql

import _ "embed"

// Monitor is the psql script that `pgherd role` prints. It creates the role with which pgherd logs in
// to the nodes, and grants privileges in two parts: for monitoring and for failover. Its variables are
// role, failover and passwords. Package internal/node/rights checks for the same privileges.
//
//go:embed monitor.sql
var Monitor string

// Views is the psql script that `pgherd views` prints. It creates a schema pgherd that exposes the
// admin console's views in an ordinary database. Its variables are host, port, dbname and user, which
// locate the console, and grantee, the role that may read the views.
//
//go:embed views.sql
var Views string

// RecoveryFunctions creates the functions pgpool_recovery, pgpool_remote_start, pgpool_pgctl and
// pgpool_switch_xlog in the first schema of the search_path. They have the arguments and results of
// Pgpool-II's extension pgpool_recovery 1.4. Their helper functions go in the schema pgherd_recovery.
// Run the script as a superuser on the primary, in one transaction. make install installs the same file
// for CREATE EXTENSION pgherd_recovery.
//
//go:embed extension/pgherd_recovery--1.0.sql
var RecoveryFunctions string
