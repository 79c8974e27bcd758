package server

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// lateMigration changes what a function and a table do, and adds a function. Nothing has set my.late before.
const lateMigration = `
create or replace function shifting() returns text language sql as 'select set_config(''my.late'', ''shifted'', false)';
create function late_lock(n int) returns bool language plpgsql as $$ begin return pg_try_advisory_lock(n); end $$;
create function note_late() returns trigger language plpgsql as $$ begin perform set_config('my.late', new.a::text, false); return new; end $$;
create trigger late before insert on plain for each row execute function note_late()`

// migratedVocabulary uses the objects of lateMigration, and looks for what they leave behind.
var migratedVocabulary = strings.Repeat(`
select shifting() | insert into plain values (?) | select late_lock(?) | select pg_advisory_unlock(?) | discard all
select coalesce(current_setting('my.late', true), '') | select coalesce(current_setting('my.late', true), ''), current_setting('my.own', true)`, 6)

// TestRandomSessionsWithoutKnowledge is TestRandomSessions for a pgherd that cannot read the catalog, or
// does not see the DDL.
func TestRandomSessionsWithoutKnowledge(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Requires(t, 14, "BEGIN ATOMIC")
	const sessions, steps = 4, 120
	seed := pgtest.Seed(t)
	definitions, err := os.ReadFile("testdata/functions.sql")
	if err != nil {
		t.Fatal(err)
	}
	// The migration replaces the vocabulary's own DDL. Without a catalog, a function does not find a
	// statement that its session has prepared on another connection.
	omitted := regexp.MustCompile(`create or replace|said\(`)
	vocabulary := strings.Join(slices.DeleteFunc(strings.Split(stateVocabulary, "\n"), omitted.MatchString), "\n")
	nodes, reference := pgtest.Cluster(t, 0), pgtest.Cluster(t, 0)
	for _, condition := range []string{"unreadable", "monitor_refused", "bypassed", "two_instances"} {
		t.Run(condition, func(t *testing.T) {
			instance := func() *rig {
				r := newRigOn(t, nodes, trust, withPoolSize(sessions))
				reader := catalog.Query{Credentials: nodes.Credentials(), Topology: r.topology}
				switch condition {
				case "unreadable":
					reader.Topology = cluster.NewTopology(nodes.Nodes(), time.Now()) // It has no node in service.
				case "monitor_refused":
					reader.Credentials = cluster.Credentials{User: "nobody"}
				}
				r.reconfigure(func(c *rigConfig) { c.Catalogs = reader })
				return r
			}
			rigs := []*rig{instance()}
			if condition == "two_instances" {
				rigs = append(rigs, instance())
			}
			c := &sessionGroup{reference: reference, database: condition, encoding: "UTF8", clientEncodings: []string{"LATIN1"}}
			c.createDatabase(rigs[0], string(definitions)+"; create or replace function shifting() returns text language sql as 'select ''harmless'''")
			run := func(b sqlGenerator) {
				for i := range sessions {
					c.all = append(c.all, c.connect(rigs[i%len(rigs)], b))
				}
				for range steps {
					c.step(rigs[0], b)
				}
				for _, w := range c.all {
					w.leave()
				}
				c.all, c.lockHolder = nil, nil
			}
			before := newSQLGenerator(seed, expandPlaceholders(vocabulary))
			run(before)
			if condition == "two_instances" {
				c.connect(rigs[1], before).step(t, lateMigration, mQuery(lateMigration))
			} else {
				c.execDirectly(rigs[0], lateMigration)
			}
			for _, r := range rigs {
				r.awaitCheckOverdue(c.database)
			}
			run(newSQLGenerator(seed, expandPlaceholders(vocabulary+migratedVocabulary)))
		})
	}
}
