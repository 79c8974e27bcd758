package server

import (
	"strings"
	"testing"
)

// TestResetInABatch checks that RESET restores the value from the startup packet and that a later SET
// takes effect, whether or not the resulting values are evident from the batch's SQL.
func TestResetInABatch(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(2))
	for _, reset := range []string{"reset datestyle", "reset all", "set datestyle to default"} {
		for _, batch := range [][2]string{{"set datestyle = german", reset}, {"set datestyle = 'sql, dmy'", reset}, {reset, "set datestyle = 'iso, mdy'"}} {
			w := newClientPair(r, "bench", []string{"DateStyle", "German"})
			w.step(t, "pipeline: "+batch[0]+" ;; "+batch[1], concat(mUnnamed(batch[0]), mUnnamed(batch[1]), mSync()))
			w.step(t, "show datestyle", mQuery("show datestyle"))
			w.step(t, "query", mQuery(batch[0]+"; "+batch[1]))
			w.step(t, "show datestyle", mQuery("show datestyle"))
		}
	}
}

// TestResetAfterExecute checks that RESET restores the value from the startup packet after an EXECUTE
// that changes a setting.
func TestResetAfterExecute(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(2))
	w := newClientPair(r, "bench", []string{"TimeZone", "Asia/Tokyo"})
	w.step(t, "prepare", concat(mParse("p", "set time zone 'Europe/Vienna'"), mSync()))
	w.step(t, "pipeline", concat(mUnnamed("execute p"), mUnnamed("set timezone to default"), mSync()))
	w.step(t, "show timezone", mQuery("show timezone"))
}

// TestExecuteInThePreparingBatch checks that a setting is tracked if it is changed by the EXECUTE of a
// statement that the same batch prepared.
func TestExecuteInThePreparingBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	c, other := r.raw(), r.raw()
	const prepare, execute, show = "prepare p as select set_config('my.own', 'kept', false)", "execute p", "select coalesce(current_setting('my.own', true), '')"
	for _, send := range [][]byte{concat(mUnnamed(prepare), mUnnamed(execute), mSync()), mQuery("deallocate p; set my.own = ''"), mQuery("prepare p as select 1; deallocate p; " + prepare + "; " + execute)} {
		c.send(send)
		if got := c.until('Z'); strings.Contains(got, "E:") {
			t.Fatal(got)
		}
		want := "kept"
		if strings.Contains(string(send), "set my.own") {
			want = ""
		}
		other.do(show, "T D: C:SELECT_1 Z:I")
		c.do(show, "T D:"+want+" C:SELECT_1 Z:I")
	}
}
