package sqlparse

import (
	"fmt"
	"testing"
)

func TestSessionStatements(t *testing.T) {
	const clears, anyNode, primary, commits = "false true true", "false true false", "false false false", "true false false"
	p := New(100)
	for sql, want := range map[string]string{
		"":            clears,
		"discard all": clears,
		"SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;": clears,
		"set session authorization default; discard sequences; deallocate all":  clears,
		"reset all; select * from t":                                   anyNode,
		"reset all; set a = 1":                                         anyNode,
		"select set_config('TimeZone', 'UTC', false)":                  anyNode,
		"select set_config('TimeZone', $1, false)":                     anyNode,
		"select set_config('work_mem', null, false)":                   primary,
		"select set_config($1, $2, $3)":                                primary,
		"select set_config('work_mem', '1MB', 't')":                    primary,
		"select set_config('work_mem', '1MB', false) where false":      primary,
		"select pg_advisory_unlock_all() from t":                       anyNode,
		"prepare p as update t set n = 1":                              primary,
		"begin read write; select 1":                                   primary,
		"discard all; set transaction read write":                      primary,
		"select set_config(name, 'a', false) from t":                   commits,
		"select set_config('a', f(), false)":                           commits,
		"select set_config('a', nextval('s'), false)":                  commits,
		"select pg_advisory_lock(1)":                                   commits,
		"close all; update t set n = 1":                                commits,
		"close all; select f()":                                        commits,
		"begin read write; notify news":                                commits,
		"listen news":                                                  commits,
		"execute p":                                                    commits,
		"fetch c":                                                      commits,
		"discard everything":                                           commits,
		"with w as (delete from t) select set_config('a', 'b', false)": commits,
	} {
		f := p.Parse([]byte(sql))
		if got := fmt.Sprint(f.MayCommit(), f.ForStatelessSession().ReadOnly(), f.OnlyClearsSession); got != want {
			t.Errorf("%s: may commit, runs anywhere, only clears: got %s, want %s", sql, got, want)
		}
		if !f.AsWrite().MayCommit() {
			t.Errorf("%s: as a write, it commits nothing", sql)
		}
	}
}
