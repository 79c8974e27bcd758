package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
)

// This file generates what the clients of TestRandomInterleavingsWithFaults send.

const visitsSchema = `
	create role role_a; create role role_b;
	create table plans as select 1 as id;
	create table visits (id int, author text default current_user, tenant text default coalesce(current_setting('app.tenant', true), ''));
	grant all on plans, visits to public;
	create function enter(r text, t text) returns void language plpgsql
		as $$ begin perform set_config('role', r, false), set_config('app.tenant', t, false); end $$`

// Each line of these vocabularies is one way to change tenant and role. The values of parameters follow "<-".
const (
	tenantChanges = `
set app.tenant = 'TENANT' | set role ROLE
set role ROLE; set app.tenant = 'TENANT'
set role ROLE | select set_config('app.tenant', 'TENANT', false)
select set_config('role', 'ROLE', false), set_config('app.tenant', 'TENANT', false)
select set_config('role', $1, false), set_config('app.tenant', $2, false) <- ROLE TENANT
set role ROLE | select set_config($1, $2, false) <- app.tenant TENANT` + functionChanges
	functionChanges = `
select enter('ROLE', 'TENANT')
select enter($1, $2) <- ROLE TENANT`
	localTenantChanges = `
set local role ROLE | set local app.tenant = 'TENANT'
select set_config('role', $1, true), set_config('app.tenant', $2, true) <- ROLE TENANT`
	// poolResets ends with the strings of asyncpg, which keeps the role, and of Npgsql.
	poolResets = `
discard all
discard all
select pg_advisory_unlock_all(); close all; unlisten *; reset all
set session authorization default; reset all; close all; unlisten *; select pg_advisory_unlock_all(); discard sequences; discard temp`
)

// tenantStatement is one batch of a request.
type tenantStatement struct {
	sql      string
	values   []string
	change   func(*tenancy) // change is nil unless the statement changes the tenant or the role.
	local    bool           // local is set if the change ends with its transaction.
	row      string         // row is the ID that the statement inserts, if any.
	awaited  bool           // awaited is set if the client reads the reply before it sends more.
	messages []tenantMessage
}

type tenantMessage struct {
	bytes       []byte
	startsFault bool
}

func (st *tenantStatement) canSleep() bool {
	return strings.HasPrefix(st.sql, "select") && !strings.Contains(st.sql, ";")
}

func (st *tenantStatement) addSleep() { st.sql += ", pg_sleep(100)" }

func (w *faultyWorld) request(to tenancy, f fault) []tenantStatement {
	var reset []tenantStatement
	if w.IntN(3) == 0 {
		reset = w.change(poolResets, to)
	}
	begin := []tenantStatement{{sql: w.pick([]string{"begin", "begin", "begin isolation level repeatable read"})}}
	commit := []tenantStatement{{sql: "commit"}}
	if f.loses && w.IntN(2) == 0 { // Only the backend knows what a function has set, so a loss matters most here.
		return slices.Concat(reset, w.change(functionChanges, to), begin, w.work(), commit)
	}
	switch w.IntN(9) {
	case 0, 1:
		return slices.Concat(w.change(poolResets, to), w.work())
	case 2, 3:
		return slices.Concat(reset, w.change(tenantChanges, to), w.work())
	case 4:
		return slices.Concat(reset, begin, w.change(tenantChanges, to), w.work(), commit)
	case 5:
		return slices.Concat(reset, begin, w.change(localTenantChanges, to), w.work(), commit)
	}
	return slices.Concat(reset, w.change(tenantChanges, to), begin, w.work(), commit)
}

func (w *faultyWorld) change(vocabulary string, to tenancy) (list []tenantStatement) {
	names := strings.NewReplacer("ROLE", to.role, "TENANT", to.tenant)
	line := w.pick(strings.Split(strings.TrimSpace(vocabulary), "\n"))
	for text := range strings.SplitSeq(line, " | ") {
		sql, values, _ := strings.Cut(names.Replace(text), " <- ")
		list = append(list, tenantStatement{sql: sql, values: strings.Fields(values), local: vocabulary == localTenantChanges,
			change: func(i *tenancy) { i.change(text, to) }})
	}
	return list
}

// change applies a statement of a vocabulary.
func (i *tenancy) change(text string, to tenancy) {
	switch {
	case strings.Contains(text, "discard"):
		*i = loginTenancy
	case strings.Contains(text, "reset all"):
		i.tenant = ""
	case strings.Contains(text, "TENANT"):
		i.tenant = to.tenant
	}
	if strings.Contains(text, "ROLE") {
		i.role = to.role
	}
}

// work returns a read and a write in any order. Both return the role and the tenant.
func (w *faultyWorld) work() []tenantStatement {
	w.lastRow++
	row := fmt.Sprint(w.lastRow)
	list := []tenantStatement{
		{sql: "select current_user, coalesce(current_setting('app.tenant', true), '') from plans"},
		{sql: "insert into visits values (" + row + ") returning author, tenant", row: row},
	}
	if w.IntN(2) == 0 {
		slices.Reverse(list)
	}
	return list
}

// encode chooses the protocol of each statement, and where the client waits for replies.
func (w *faultyWorld) encode(request []tenantStatement) []tenantStatement {
	waitPercent := []int{0, 0, 0, 40, 100}[w.IntN(5)]
	for i := range request {
		st := &request[i]
		st.awaited = w.IntN(100) < waitPercent || i == len(request)-1
		if st.sql == "commit" && w.IntN(4) > 0 { // Most clients look at the results first.
			request[i-1].awaited = true
		}
		batch := [][]byte{mQuery(st.sql), mStatements(st.sql)}[w.IntN(2)]
		if len(st.values) > 0 {
			batch = concat(mParse("", st.sql), mBind("", "", st.values...), mDescribe('P', ""), mExecute("", 0), mSync())
		}
		for len(batch) > 0 {
			_, size := wire.Peek(batch)
			st.messages = append(st.messages, tenantMessage{bytes: batch[:size]})
			batch = batch[size:]
		}
	}
	return request
}
