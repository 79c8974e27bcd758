// Package privilege lists the privileges that the monitor account needs on the nodes, and the statements
// that grant them. It does no I/O: rights.QueryMissing finds the privileges that the account lacks on a
// node. Missing.For selects those of certain features, and Problem and Remedy turn them into messages.
//
// sql/monitor.sql grants all privileges. Role memberships, attributes and parameter privileges apply to
// the whole cluster. Functions and views are granted in the database that the monitor connects to.
// Standbys replicate the primary's grants.
//
// Caveat: PostgreSQL 13 and 14 cannot grant ALTER SYSTEM, SET on log_* parameters, or CHECKPOINT. On
// these versions, the remedy is to make the account a superuser.
package privilege
