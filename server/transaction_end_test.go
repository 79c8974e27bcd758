package server

import "testing"

// TestTransactionEndReachesTheServer checks that the client's COMMIT or ROLLBACK runs on the server,
// and that the client gets the server's reply.
func TestTransactionEndReachesTheServer(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	r.cluster.Exec(0, `
		create table jobs (n int unique deferrable initially deferred);
		create function add_job() returns int language sql as 'insert into jobs values (1) returning n';
		create view new_job as select add_job() as n`)
	c := r.raw()

	c.do("begin", begun)
	c.do("select n from new_job", "T D:1 C:SELECT_1 Z:T")
	c.do("rollback", rolledBack)
	c.do("select count(*) from jobs", "T D:0 C:SELECT_1 Z:I")

	c.do("begin", begun)
	c.do("select n from new_job", "T D:1 C:SELECT_1 Z:T")
	c.do("select n from new_job", "T D:1 C:SELECT_1 Z:T")
	c.do("commit", "E:23505 Z:I")

	direct := r.direct()
	for range 200 {
		c.do("begin", begun)
		c.do("select count(*) from jobs", "T D:0 C:SELECT_1 Z:T")
		c.do("commit", committed)
		direct.do("begin; lock jobs nowait; commit", "C:BEGIN C:LOCK_TABLE C:COMMIT Z:I")
	}
}
