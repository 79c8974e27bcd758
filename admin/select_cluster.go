package admin

import (
	"context"
	"slices"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// clusterSetting is the name of the session's setting that selects a cluster.
const clusterSetting = "pgherd.cluster"

// selectCluster makes the session's later statements refer to the cluster of c.
func (s *session) selectCluster(c *Console) {
	s.selected, s.log, s.events = c, c.log, c.events
	s.env.Settings[clusterSetting] = c.deps.Name
	console := c.tableOf(s.startup)
	table := slices.Concat(s.parameterCommands(console), console, s.clusterCommands(),
		showSettingCommands(s.startup.Params), s.driverCommands())
	s.parser = parser{table, c.selectParser(s.env), c.copyParser(s.env)}
}

func (s *session) resetCluster() { s.selectCluster(s.selected.Cluster(config.DefaultCluster)) }

// clusterCommands returns the commands that set, show and reset pgherd.cluster.
func (s *session) clusterCommands() commandTable {
	all := commandTable{showSettingCommand(clusterSetting, s.selected.deps.Name, "PGHERD"), s.setCluster("SET", "PGHERD"),
		s.setCluster("SET", "SESSION", "PGHERD"), plainCommand("RESET PGHERD", "RESET", s.resetCluster)}
	for i, c := range all {
		all[i].parse = func(a *args) (runFunc, error) { // The table matches only words, so the rest of the name is read here.
			if !a.trySymbol(".") || !a.try("CLUSTER") {
				return nil, a.fail()
			}
			return c.parse(a)
		}
	}
	return all
}

func (s *session) setCluster(words ...string) command {
	return command{words: words, privilege: privilegeStats, tag: "SET", parse: func(a *args) (runFunc, error) {
		if !a.try("TO") && !a.trySymbol("=") {
			return nil, a.fail()
		}
		value := a.peek()
		if value.kind != tokenWord && value.kind != tokenQuoted {
			a.expected = append(a.expected, "the name of a cluster")
			return nil, a.fail()
		}
		name := a.next().identifier()
		if value.kind == tokenQuoted {
			name = value.literal()
		}
		return func(context.Context, func(string)) ([][]any, error) {
			c := s.selected.Cluster(name)
			if c == nil {
				return nil, wire.NewError(sqlstate.InvalidParameterValue, "cluster %q does not exist", name).WithHint("SHOW POOL_CLUSTERS lists the clusters")
			}
			s.selectCluster(c)
			return nil, nil
		}, a.end()
	}}
}

// forSelectedCluster returns a prepared statement as it applies to the cluster that is selected now.
func (s *session) forSelectedCluster(p *prepared) (*prepared, error) {
	if p.statement == nil || p.parsedFor == s.selected {
		return p, nil
	}
	statements, err := s.parser.parse(p.sql, p.parameters)
	if err != nil {
		return nil, err
	}
	again := *p
	again.statement, again.parsedFor = &statements[0], s.selected
	return &again, nil
}
