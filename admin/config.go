package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgherd/pgherd/internal/config"
)

// poolSettings lists every key of the configuration file.
func poolSettings(d Deps) view {
	v := view{name: "pool_settings", privilege: privilegeStats,
		help: "the current configuration, by pgherd's keys"}
	type row struct {
		config.Setting
		visible string
		pending bool
	}
	fetch := func(ctx context.Context) (rows []row, _ error) {
		pending := d.Process.PendingRestart()
		for _, s := range d.Config().Settings() {
			rows = append(rows, row{s, visibleValue(ctx, s), slices.Contains(pending, s.Key)})
		}
		return rows, nil
	}
	return withColumns(v, fetch, []column[row]{
		{"name", typeText, "The [key](configuration.md).", func(s *row) any { return s.Key }},
		{"setting", typeText, "Value that is in effect.", func(s *row) any { return s.visible }},
		{"default", typeText, "Default value.", func(s *row) any { return s.Default }},
		{"reloadable", typeBool, "Whether it can change without a restart.", func(s *row) any { return !s.Declared.Restart }},
		{"pending_restart", typeBool, "Whether a changed value awaits a restart.",
			func(s *row) any { return s.pending }},
	})
}

// poolStatus has the 3 columns of Pgpool-II 4.7. It lists the parameters that pgherd shares with
// Pgpool-II, under Pgpool-II's names.
func poolStatus(d Deps) view {
	v := view{name: "pool_status", privilege: privilegeNone, style: pgpoolStyle,
		help: "configuration parameters, by Pgpool-II's names"}
	fetch := listed(func() []parameter { return pgpoolParameters(d) })
	return withColumns(v, fetch, []column[parameter]{
		{"item", typeText, "Name of the parameter.", func(p *parameter) any { return p.name }},
		{"value", typeText, "Value that is in effect.", func(p *parameter) any { return p.value }},
		{"description", typeText, "What it means, or pgherd's key for it.", func(p *parameter) any { return p.description }},
	})
}

type parameter struct{ name, value, description string }

// pgpoolParameters returns the Pgpool-II parameters that have the same meaning in pgherd.
func pgpoolParameters(d Deps) []parameter {
	c := d.Config()
	list := []parameter{
		{"backend_clustering_mode", "1", "streaming replication"},
		{"max_pool", strconv.Itoa(c.Pool.Size), "maximum server connections per user, database and node (pool.size)"},
	}
	for _, p := range config.Parameters(config.Pgpool) {
		if p.Inexact || p.IsSecret() {
			continue
		}
		value, description := p.Format(c.Value(p.Key)), "the key "+p.Key
		if p.Private && value != "" { // Everybody can read this list, and PCP has no stats users.
			value = maskedValue
		}
		if p.IsDuration() {
			description += map[time.Duration]string{time.Second: ", in seconds", time.Millisecond: ", in milliseconds"}[p.Unit]
		}
		list = append(list, parameter{p.Name, value, description})
	}
	snap := d.Topology.Current()
	total := totalWeight(snap.ConfiguredNodes())
	for _, n := range snap.ConfiguredNodes() {
		id := strconv.Itoa(int(n.ID))
		list = append(list,
			parameter{"backend_hostname" + id, n.Host, "hostname of node " + id},
			parameter{"backend_port" + id, strconv.Itoa(n.Port), "port of node " + id},
			parameter{"backend_weight" + id, fmt.Sprintf("%f", weightShare(n.Weight, total)), "weight of node " + id},
			parameter{"backend_data_directory" + id, n.DataDirectory, "data directory of node " + id},
			parameter{"backend_status" + id, n.Status.String(), "status of node " + id},
			parameter{"standby_delay" + id, strconv.FormatUint(replicationDelay(d.Topology, snap.Primary, n.ID), 10), "replication delay of node " + id},
			parameter{"backend_application_name" + id, n.Name, "application_name of node " + id})
	}
	return list
}

// configView has the 4 columns of PgBouncer 1.25. It lists the parameters that pgherd shares with
// PgBouncer, under PgBouncer's names.
func configView(d Deps) view {
	v := view{name: "config", privilege: privilegeStats, style: pgbouncerStyle,
		help: "configuration parameters, by PgBouncer's names"}
	type row struct {
		key, value, initial string
		changeable          bool
	}
	fetch := listed(func() (rows []row) {
		current, defaults := d.Config(), config.Defaults()
		for _, p := range config.Parameters(config.PgBouncer) {
			if !p.Inexact && !p.Private {
				rows = append(rows, row{p.Name, p.Format(current.Value(p.Key)), p.Format(defaults.Value(p.Key)), !p.Restart})
			}
		}
		// check_postgres recognizes PgBouncer by this parameter.
		return append(rows, row{key: "log_pooler_errors", value: "1", initial: "1"})
	})
	return withColumns(v, fetch, []column[row]{
		{"key", typeText, "Name of the parameter.", func(r *row) any { return r.key }},
		{"value", typeText, "Value that is in effect. Durations are in PgBouncer's units.", func(r *row) any { return r.value }},
		{"default", typeText, "Default value.", func(r *row) any { return r.initial }},
		{"changeable", typeText, "`yes` if it can change without a restart.",
			func(r *row) any { return yesNo(r.changeable) }},
	})
}

func yesNo(b bool) string { return map[bool]string{true: "yes", false: "no"}[b] }
