// Package pcp implements the protocol of Pgpool-II's pcp_* programs, so that these programs and the
// scripts that call them keep working. Each request is translated to SQL and executed by the console.
package pcp
