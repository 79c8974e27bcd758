package server

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
)

// This file generates what the clients of TestRandomInterleavings send. The vocabularies use testdata/interleaved.sql.
// ? is a number, and @ a letter that is not ASCII.
const (
	interleavedBegins = `begin | begin | begin | begin | begin read only | begin read write | begin isolation level repeatable read, read only`
	interleavedEnds   = `commit | commit | commit | rollback`
	interleavedSetUp  = `
set local app.tenant = 't?' | set local app.author = '@?' | set local work_mem = '?MB' | set local statement_timeout = '?min'
set local app.author = '@?'; set local app.tenant = 't?' | select set_config('app.tenant', 'c?', true) | set local search_path = public, s?
set local pg_trgm.similarity_threshold = 0.? | set local pg_trgm.similarity_threshold = 0.9 | set local timezone = 'Etc/GMT+?' | set local work_mem = 'some'
set transaction isolation level repeatable read, read only | set transaction isolation level repeatable read | set transaction read only | savepoint a`
	interleavedWork = `
select price from prices where id = $1 | select * from prices order by id | select id from prices where price = $1
select n from counter | select n, author from notes | select n, price from counter, prices where id = $1
select price from prices where id = $1 | select n from counter
select setting('tenant'), setting('author') | select coalesce(current_setting('app.tenant', true), '') | select 'hello' % 'help' | show work_mem
update notes set n = n + 1, author = setting('author') returning * | update notes set n = n + $1 | update prices set id = id where id = $1 returning price
set app.tenant = 's?' | reset app.tenant | set app.tenant = '' | set pg_trgm.similarity_threshold = 0.? | reset pg_trgm.similarity_threshold | set search_path = public, s?
select enter('f?') | select ('x?'::text).enter | select t.enter from unnest(array['u?']) t | select c.enter_row from counter c | select forget('tenant')
select ('01/02/200?'::text::date)::text | select current_setting('datestyle') | set datestyle = sql | set datestyle = ymd
insert into events default values | call in_steps('select ?') | do $$ begin execute 'select ' || ?; commit; end $$
savepoint a | rollback to a | release a | select 1/0 | select nothing from prices | commit; update notes set author = '@?'`
	// interleavedResets has what pools send between requests, and other statements that change only the session.
	interleavedResets = `
select pg_advisory_unlock_all(); close all; unlisten *; reset all | discard all | reset all | deallocate all | select pg_advisory_unlock_all()
set session authorization default; reset all; close all; unlisten *; select pg_advisory_unlock_all(); discard sequences; discard temp
; | -- ping | close all | unlisten * | discard temp | discard plans | discard sequences | reset all; select n from counter | reset all; select 1/0
select set_config('timezone', 'Etc/GMT+?', false) | select set_config('timezone', 'nowhere', false) | select set_config('app.tenant', 'g?', false)
set app.tenant = 'm?'; reset all | reset all; set app.tenant = 'm?' | select set_config('work_mem', '?MB', false); reset work_mem | reset nothing
set role tenant | reset role | set work_mem = '?MB'; set datestyle = sql; select 1 | set session characteristics as transaction isolation level read committed`
	// interleavedPins leaves state on the primary. A transaction that runs on a standby could not.
	interleavedPins = `
select pg_advisory_lock_shared(?) | create temp table scratch (n int) | declare held cursor with hold for select 1 | listen news
prepare kept as select 1`
	// interleavedProbes shows what a session has.
	interleavedProbes = `
select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid() | table pg_temp.scratch | move held | execute kept
select pg_listening_channels()
select current_user, current_setting('timezone'), current_setting('work_mem'), current_setting('datestyle'), setting('tenant')`
)

// interleavedDefaults are the options with which sessions log in.
var interleavedDefaults = []string{"", "", "", "", "-c work_mem=7MB -c search_path=public", "-c default_transaction_read_only=on",
	`-c default_transaction_isolation=repeatable\ read`,
	"-c default_transaction_isolation=serializable -c default_transaction_read_only=on -c default_transaction_deferrable=on"}

// interleavedDateStyles are further options. Most give only a part of the value.
var interleavedDateStyles = []string{"", " -c datestyle=ISO", " -c datestyle=SQL,DMY", " -c datestyle=YMD"}

// interleavedEncodings pairs each client encoding with a letter. The second byte of the one in SJIS is a backslash.
var interleavedEncodings = [][2]string{{"UTF8", "\u00e9"}, {"UTF8", "\u00e9"}, {"LATIN1", "\xe9"}, {"SJIS", "\x83\\"}}

// scriptMessage is a protocol message with its description for the log.
type scriptMessage struct {
	text  string
	bytes []byte
}

func (m scriptMessage) is(types ...byte) bool { return slices.Contains(types, m.bytes[0]) }

// scriptWriter generates scripts. A script is the messages of a transaction block, or of a few statements without one.
type scriptWriter struct {
	sqlGenerator
	// omitted has the statements that the current round does without. A frequent fault then hides no rare one.
	omitted map[string]bool
	names   int
	script  []scriptMessage
}

func (w *scriptWriter) choose(vocabulary string) string {
	for attempt := 0; ; attempt++ {
		line := w.pick(strings.Split(strings.TrimSpace(vocabulary), "\n"))
		if sql := w.pick(strings.Split(line, " | ")); (!w.omits(line) && !w.omits(sql)) || attempt == 20 {
			return strings.ReplaceAll(sql, "?", fmt.Sprint(1+w.IntN(3)))
		}
	}
}

func (w *scriptWriter) omits(text string) bool {
	if _, decided := w.omitted[text]; !decided {
		w.omitted[text] = w.IntN(5) < 2
	}
	return w.omitted[text]
}

func (w *scriptWriter) statements() (list []string) {
	inBlock := w.IntN(2) == 0
	if inBlock {
		list = append(list, w.choose(interleavedBegins))
		for range w.IntN(3) {
			list = append(list, w.choose(interleavedSetUp))
		}
	}
	for first := true; first || w.IntN(3) == 0; first = false {
		switch n := w.IntN(8); {
		case n < 2:
			list = append(list, w.choose(interleavedResets))
		case n == 2 && !inBlock:
			list = append(list, w.choose(interleavedPins), w.choose(interleavedResets), w.choose(interleavedProbes))
		case n == 3 && !inBlock:
			list = append(list, w.choose(interleavedProbes))
		}
		list = append(list, w.choose(interleavedWork))
		if inBlock && w.IntN(6) == 0 {
			list = append(list, w.choose(interleavedSetUp))
		}
	}
	if inBlock {
		list = append(list, w.choose(interleavedEnds))
	}
	return list
}

// next returns a script for a session whose encoding has the given letter.
func (w *scriptWriter) next(letter string) []scriptMessage {
	w.script = nil
	for _, sql := range w.statements() {
		sql = strings.ReplaceAll(sql, "@", letter)
		if (strings.Contains(sql, "; ") && !strings.HasPrefix(sql, "do ")) || w.IntN(3) == 0 {
			w.endBatch()
			sql = strings.ReplaceAll(sql, "$1", "1")
			w.add(fmt.Sprintf("Query %+q", sql), mQuery(sql))
			continue
		}
		w.addExtended(sql)
		if w.IntN(3) > 0 {
			w.endBatch()
		}
	}
	w.endBatch()
	return w.script
}

func (w *scriptWriter) addExtended(sql string) {
	name := ""
	if w.IntN(4) == 0 {
		w.names++
		name = fmt.Sprint("s", w.names)
	}
	w.add(fmt.Sprintf("Parse %s %+q", name, sql), mParse(name, sql))
	w.flushOnceIn(12)
	described := w.IntN(2) == 0
	if described {
		w.add("Describe", mDescribe('S', name))
		if w.IntN(4) == 0 {
			w.endBatch()
		} else {
			w.flushOnceIn(1 + w.IntN(2))
		}
	}
	bind := mBind("", name, slices.Repeat([]string{"1"}, strings.Count(sql, "$1"))...)
	const binaryResults = "\x00\x01\x00\x01"
	w.add("Bind", wire.AppendFrame(nil, wire.Bind, string(bind[wire.HeaderLen:len(bind)-2])+binaryResults))
	w.flushOnceIn(12)
	if !described {
		w.add("Describe portal", mDescribe('P', ""))
	}
	limit := uint32(w.IntN(8) / 7)
	w.add(fmt.Sprint("Execute ", limit), mExecute("", limit))
	w.flushOnceIn(4)
}

func (w *scriptWriter) add(text string, bytes []byte) {
	w.script = append(w.script, scriptMessage{text, bytes})
}

func (w *scriptWriter) flushOnceIn(n int) {
	if w.IntN(n) == 0 {
		w.add("Flush", mFlush())
	}
}

func (w *scriptWriter) endBatch() {
	if n := len(w.script); n > 0 && !w.script[n-1].is(wire.Sync, wire.Query) {
		w.add("Sync", mSync())
	}
}
