package server

import "testing"

// TestPreparedSignalSurvivesTakeover checks that a prepared pg_terminate_backend still signals after its
// session has moved to another process.
func TestPreparedSignalSurvivesTakeover(t *testing.T) {
	t.Parallel()
	old := newRig(t)
	next := newRigOn(t, old.cluster)
	c := old.connect()
	if _, err := c.Prepare(t.Context(), "terminate", "SELECT pg_terminate_backend($1)"); err != nil {
		t.Fatal(err)
	}
	old.transferClients(next, 0)

	target := next.connect()
	var sent bool
	if err := c.QueryRow(t.Context(), "terminate", int32(target.PgConn().PID())).Scan(&sent); err != nil || !sent {
		t.Fatalf("got %v, %v", sent, err)
	}
	await(t, func() bool { return target.Ping(t.Context()) != nil })
}
