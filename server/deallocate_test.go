package server

import "testing"

// TestDeallocateKeepsTheStandby checks that a session that deallocates each statement after use, as PDO
// and luadbi do, keeps reading on the standby. The name becomes free in the session and on the server
// connections.
func TestDeallocateKeepsTheStandby(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	c := r.raw()
	for range 3 {
		c.do("begin", "C:BEGIN Z:T")
		c.send(mParse("p", "select standby from place"), mSync(), mBind("", "p"), mExecute("", 0), mSync())
		c.want(2, "1 Z:T 2 D:t C:SELECT_1 Z:T")
		c.do(`deallocate prepare "p"`, "C:DEALLOCATE Z:T")
		c.do("select standby from place", "T D:t C:SELECT_1 Z:T")
		c.do("commit", "C:COMMIT Z:I")
	}
	c.do("prepare p as select 1", "C:PREPARE Z:I")
	c.do("deallocate p", "C:DEALLOCATE Z:I")
	c.do("execute p", "E:26000 Z:I")
	c.do("deallocate p", "E:26000 Z:I")
	c.do("prepare p as select 2", "C:PREPARE Z:I")
	c.do("execute p", "T D:2 C:SELECT_1 Z:I")
	c.do("begin", "C:BEGIN Z:T")
	c.do("select 1/0", "E:22012 Z:E")
	c.do("deallocate p", "E:25P02 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("deallocate p; select 3", "C:DEALLOCATE T D:3 C:SELECT_1 Z:I")
}
