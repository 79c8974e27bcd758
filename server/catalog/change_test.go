package catalog

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// TestAffectedStatements checks which statements lose the snapshot after DDL (+), and which keep it (-).
func TestAffectedStatements(t *testing.T) {
	t.Parallel()
	c, parser := pgtest.Cluster(t, 0), sqlparse.New(100)
	catalog := catalogAfter(t, c, dependentObjects+`drop function of_row;
		create function early() returns int language plpgsql as 'begin return (select abs(n) from later); end'`)
	check := func(ddl, statements string) {
		t.Helper()
		after := catalog.After(*parser.Details(parser.Parse([]byte(ddl)), []byte(ddl)).Redefinition)
		for s := range strings.SplitSeq(statements, ", ") {
			if got := after.For(parser.Parse([]byte(s[1:]))).Pending(); got != (s[0] == '+') {
				t.Errorf("after %s: %s is affected: %t", ddl, s[1:], got)
			}
		}
	}
	check("alter table triggered add check (n > 0)",
		"+delete from triggered, +delete from ruled, +select writes(), -table triggered, -delete from plain")
	check("create trigger t after insert on top for each row execute function fires()", "+delete from leaf, -table leaf")
	check("create policy p on child using (true)", "+table child, +table parent, -table top")
	check("alter table plain add foreign key (n) references referenced", "+delete from referenced, -table referenced")
	check("alter table b.t set unlogged", "+table b.t, +table t, +table b.w, -table a.t")
	check("alter table plain set schema a", "+table a.plain, -table b.t")
	check("alter function f(int) volatile",
		"+table above, +select ### 1, +select 1::mood, +select (1).f, +delete from typed, -table plain, -table checked")
	check("create function abs(int) returns int language sql as 'select 1'",
		"+select abs(1), +select early(), -select f(1)")
	check("create unlogged table later (n serial)", "+table later, +table later_n_seq, +select early(), -table plain")
	check("alter domain positive set default 1", "+delete from typed, +select 1::nested, -delete from plain")
	check("do 'begin if true then alter table b.t set unlogged; end if; end'", "+table b.t, -table plain")
	check("do $$begin execute 'alter table b.t set unlogged'; end$$", "+table plain")
	check("create view v as select 1; select writes()", "-table plain") // Catalog.IndirectDDL judges that call.
	check("create function g() returns int language sql as 'select 1'; select g()", "+table plain")
	check("create extension citext", "+table plain")

	catalog = catalogAfter(t, c, "create function sets(text) returns text language sql as $$select set_config($1, '', false)$$")
	after := catalog.After(sqlparse.Redefinition{Relations: []sqlparse.Table{{Name: "plain"}}})
	changed, other := parser.Parse([]byte("delete from plain")), parser.Parse([]byte("delete from b.t"))
	if !after.For(changed).HasUnknownCode() || after.For(other).HasUnknownCode() {
		t.Error("only a changed table may have got code that sets any parameter")
	}
	if got := after.SideEffects(changed).Settings; !slices.Contains(got, "app.e") || !slices.Contains(got, "app.f") {
		t.Errorf("a changed table may set only %v", got)
	}

	catalog = catalogAfter(t, c, `create function on_ddl() returns event_trigger language plpgsql
		as 'begin notify ddl; end';
		create event trigger e on ddl_command_end execute function on_ddl()`)
	check("create view v as select 1", "-table plain")
	catalog = catalogAfter(t, c, `create or replace function on_ddl() returns event_trigger language plpgsql
		as 'begin if tg_tag = ''CREATE VIEW'' then alter table plain set unlogged; end if; end'`)
	check("create view v as select 1", "+table plain")
}

// TestReadFollowsChange checks how many buckets are fetched after a change, and when they expire.
func TestReadFollowsChange(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	c.Exec(0, `create table t (n int); do $$ begin for i in 1..6000 loop execute 'create schema s' || i; end loop; end $$;
		create view v as table t`)
	read, state := readerOf(t, c), new(ReadState)
	last := read(state)
	for _, step := range []struct {
		ddl     string
		fetched int
	}{{"create temp table x (n serial); analyze t", 0},
		{"alter table t add check (n > 0)", 1}, {"alter table t rename to u", 2}} {
		before := maps.Clone(state.buckets)
		c.Exec(0, step.ddl)
		next := read(state)
		maps.DeleteFunc(before, func(id bucketID, b *bucket) bool { return state.buckets[id] == b })
		if len(before) != step.fetched || (next.Catalog == last.Catalog) != (step.fetched == 0) || !next.Large {
			t.Errorf("%s: fetched %d of %d buckets, want %d", step.ddl, len(before), len(state.buckets), step.fetched)
		}
		last = next
	}
	got := state.describe(buildSettings{}).Views[0].Relations
	if !slices.Contains(got, routing.Name{Schema: "public", Name: "u"}) {
		t.Errorf("the view reads %v", got)
	}
	aged := time.Now().Add(time.Hour)
	for _, want := range []bool{true, false} {
		if more := state.buckets.expire(aged, time.Hour); more != want {
			t.Errorf("more buckets remain to expire: %t, want %t", more, want)
		}
		read(state)
	}
}

// TestLargeCatalogChecks checks who waits for the check of a large catalog, and when a standby shares its result.
func TestLargeCatalogChecks(t *testing.T) {
	t.Parallel()
	start := time.Now().Add(time.Minute)
	e := checkedEntry(NewCache(nil, nil), "db", start)
	e.known.read.Large, e.known.read.Position = true, cluster.Token{Epoch: 1, LSN: 100}
	for _, polled := range []cluster.Sample{{Epoch: 1, LSN: 99}, {Epoch: 2, LSN: 100}, {Epoch: 1, LSN: 100}} {
		want := polled.Epoch == 1 && polled.LSN == 100
		if e.CheckDue(1, &polled, start) == want || e.Trusted(1, start) != want {
			t.Errorf("a standby at %d in epoch %d must be trusted: %t", polled.LSN, polled.Epoch, want)
		}
	}
	for i, step := range []struct {
		after time.Duration
		why   Urgency
		want  Permit
	}{{minCheckInterval / 2, MayRunCode, SkipCheck}, {minCheckInterval, MayRunCode, AwaitRead},
		{minCheckInterval, MayRunCode, SkipCheck}, {minCheckInterval, Changed, AwaitRead},
		{2 * minCheckInterval, OnlyReads, SkipCheck}, {2 * minCheckInterval, MayRunCode, AwaitRead}} {
		now := start.Add(step.after)
		if got := e.BeginCheck(0, now, now, step.why); got != step.want || e.known.nextRead(0).After(now) != (i == 0) {
			t.Errorf("step %d: got %d, want %d", i, got, step.want)
		}
	}
	if e.Trusted(1, start.Add(2*minCheckInterval)) {
		t.Error("the standby is trusted for longer than the primary")
	}
}
