package server

import "testing"

// TestPartialStartupValues compares the meaning of startup values with that on a direct connection.
func TestPartialStartupValues(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, `create schema a; create text search configuration a.own (copy = simple);
		create schema b; create text search configuration b.own (copy = english)`, withPoolSize(1))
	r.cluster.Set(0, "datestyle", "SQL, DMY")
	r.cluster.Exec(0, "create database other template template0")
	r.cluster.Exec(0, "alter database other set datestyle = 'Postgres, YMD'")
	var pairs []*clientPair
	connect := func(database string, options ...string) {
		pairs = append(pairs, newClientPairOn(r, r.cluster.Node(0), database, database, options))
	}
	for _, database := range []string{"bench", "other"} {
		for _, style := range []string{"ISO, MDY", "ISO", "MDY", "German", "default", "Postgres, US"} {
			connect(database, "DateStyle", style)
		}
		connect(database, "options", "-c datestyle=YMD", "DateStyle", "ISO")
		connect(database)
	}
	for _, schema := range []string{"a", "b"} {
		connect("bench", "options", "-c search_path="+schema+" -c default_text_search_config=own")
	}
	const show = "select current_setting('datestyle'), to_tsvector('running')"
	for _, sql := range []string{show, "set datestyle = 'German, YMD'", "reset datestyle", show} {
		for _, p := range pairs {
			p.direct.send(mQuery(sql))
			p.pooled.do(sql, p.direct.until('Z'))
		}
	}
}
