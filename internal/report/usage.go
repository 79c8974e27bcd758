package report

import (
	"time"

	"github.com/pgherd/pgherd/internal/histogram"
)

// ClientGroup counts the clients that have the same database, user and state.
type ClientGroup struct {
	Database, User string
	State          ClientState
	Clients        int
	// Longest is the longest time that one of the clients has been waiting for a server connection.
	Longest time.Duration
}

// Loop describes an event loop.
type Loop struct {
	Number  int
	Clients int
	Delay   time.Duration // Delay is how long the loop took to get to the request for this report.
}

// ErrorCount counts how often clients were sent an error with one SQLSTATE.
type ErrorCount struct {
	Code  string // Code is the SQLSTATE.
	Count uint64
}

// Latency has the request latencies of one database, user and node. Queue is the wait for a server
// connection, Server is the time from then to the end of the response, and Total is their sum.
type Latency struct {
	Database, User       string
	Node                 int
	Queue, Server, Total histogram.Histogram
}

// Statement has the statistics of one normalized query, database and user.
type Statement struct {
	Database, User, Text string
	Errors, Rows         uint64
	Sent                 uint64 // Sent counts the bytes of the responses.
	Standby              uint64 // Standby counts the executions on standbys.
	Longest, Queued      time.Duration
	// Times measures each execution to the end of its response. It starts at the request or, in a
	// pipeline, at the end of the previous response.
	Times histogram.Histogram

	ID         string        // ID identifies the statement in rules. It is "" if the SQL could not be read.
	Route      string        // Route is the most frequent reason for the choice of its node, or "".
	Running    int           // Running counts the executions that are in progress.
	RunningFor time.Duration // RunningFor is the age of the oldest of them.
}

// Interval has the statistics of a short period that ended at At.
type Interval struct {
	At                   time.Time
	Length               time.Duration
	Primary, Standby     uint64 // Primary and Standby count the requests answered by the primary and by standbys.
	Transactions, Errors uint64
	Reads, StandbyReads  uint64   // Reads counts all reads, and StandbyReads those that were sent to standbys.
	ReadsBefore          []uint64 // ReadsBefore counts, by node ID, all reads before the interval.
	Median, P99          time.Duration

	// The remaining fields describe the end of the interval.
	Clients, Active, Waiting int           // Clients includes those that are logging in.
	Saturation               float64       // Saturation is the highest Pool.Saturation.
	Lag                      time.Duration // Lag and LagBytes are the highest lags of the standbys in service.
	LagBytes                 uint64
	LagKnown                 bool // LagKnown is false without a primary or without a standby in service.
	HasPrimary               bool
}
