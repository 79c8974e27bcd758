package recovery

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/sql"
)

// A copy of the primary does not include a configuration that lies outside the data directory, as on Debian. A
// new node's files there are those of the packages, or do not exist yet. pgherd gives them the primary's
// contents, but never changes a file that somebody has edited.

// Setup says which parts of a node's configuration a rebuild provides.
type Setup struct {
	Cluster  bool // Cluster is set if the Debian cluster must be created.
	Settings bool // Settings is set if postgresql.conf gets the primary's settings.
	HBA      bool // HBA is set if pg_hba.conf is replaced with the primary's.
}

// describe returns the text that follows the reason for a rebuild.
func (s Setup) describe() (text string) {
	if s.Cluster {
		text += "; a Debian cluster will be created"
	}
	if s.Settings {
		text += "; its stock postgresql.conf gets the primary's settings"
	}
	if s.HBA {
		text += "; its stock pg_hba.conf is replaced with the primary's"
	}
	return text
}

// inspectNewNode finds out whether the node has only what the packages have created.
func (e *Engine) inspectNewNode(ctx context.Context, p *jobPlan) (err error) {
	t, h := p.facts.Target, p.instance.Host()
	if t.Directory == DirReadable && t.SystemIdentifier != p.facts.PrimaryServer.SystemIdentifier {
		t.Unused, err = p.instance.IsUnused(ctx)
		if t.Unused {
			t.WAL = nil
		}
	}
	if err != nil || (t.Directory != DirMissing && !t.Unused) {
		return err
	}
	primary, err := e.querySettingValues(ctx, p, "config_file")
	if err != nil {
		return err
	}
	own := host.ReadSettings(h, p.configPath())
	switch {
	case p.profile.Config != "":
		rules, _ := h.ReadFile(own["hba_file"]) // A file that cannot be read is not the stock one.
		t.Setup = Setup{Settings: host.AreStockSettings(own), HBA: host.IsStockHBA(rules) && p.primary.Access.HasHostAccess()}
	case t.Unused && host.AreStockSettings(own) && !p.facts.PrimaryServer.ConfigOutside:
		p.profile, t.HasConfig = profile{}, false // The copy brings the primary's files.
	case !p.profile.hasConfig() && host.IsDebianConfig(primary["config_file"]) && host.CanCreateDebianCluster(h):
		t.Setup = Setup{Cluster: true, Settings: true, HBA: p.primary.Access.HasHostAccess()}
	}
	return nil
}

// querySettingValues returns the values of parameters on the primary.
func (e *Engine) querySettingValues(ctx context.Context, p *jobPlan, names ...string) (map[string]string, error) {
	values := map[string]string{}
	return values, e.withConn(ctx, p.primary, func(conn *pgx.Conn) error {
		var name, value, file string
		rows, _ := conn.Query(ctx, sql.SettingSources, names) // The rows carry the error.
		_, err := pgx.ForEachRow(rows, []any{&name, &value, &file}, func() error {
			values[name] = value
			return nil
		})
		return err
	})
}

// setUpNewNode executes the Setup.
func (r *jobRunner) setUpNewNode(ctx context.Context) error {
	setup := r.facts.Target.Setup
	if setup == (Setup{}) {
		return nil
	}
	if setup.Cluster {
		if err := r.instance.CreateDebianCluster(ctx, r.facts.PrimaryServer.Major); err != nil {
			return err
		}
		r.profile = readProfile(ctx, r.instance, r.node.DataDirectory).withAutoConf()
	}
	primary, err := r.engine.querySettingValues(ctx, &r.jobPlan, "hba_file", "ident_file", "listen_addresses")
	if err != nil {
		return err
	}
	own := host.ReadSettings(r.instance.Host(), r.configPath())
	if setup.HBA {
		err = r.copyAccessFiles(primary, own)
	}
	if err != nil || !setup.Settings {
		return err
	}
	files, err := r.engine.readPrimaryValues(ctx, r.primary)
	if err != nil {
		return err
	}
	return host.SetInFile(r.instance.Host(), r.configPath(), settingsForNewNode(r.node, own, files.other, primary["listen_addresses"]))
}

// settingsForNewNode returns the parameters to set in the stock configuration own of node n. primary has those of
// the primary's postgresql.conf, and listen is its listen_addresses.
func settingsForNewNode(n cluster.Node, own, primary map[string]string, listen string) map[string]string {
	set := maps.Clone(primary)
	maps.DeleteFunc(set, func(name, value string) bool {
		needsOwnFile := name == "ssl" || (strings.HasPrefix(name, "ssl_") && strings.HasSuffix(name, "_file"))
		return needsOwnFile || own[name] == value
	})
	set["port"], set["listen_addresses"] = strconv.Itoa(n.Port), listen
	if listen != "*" && listen != "0.0.0.0" && !n.UsesUnixSocket() {
		set["listen_addresses"] = "localhost, " + n.Host
	}
	return set
}

// copyAccessFiles gives the node the primary's pg_hba.conf, and its pg_ident.conf unless the node's has entries.
func (r *jobRunner) copyAccessFiles(primary, own map[string]string) error {
	source, err := r.engine.instances(r.primary.ID)
	if err != nil {
		return err
	}
	h, names := r.instance.Host(), []string{"hba_file"}
	if text, err := h.ReadFile(own["ident_file"]); err == nil && len(host.ActiveLines(text)) == 0 {
		names = []string{"ident_file", "hba_file"}
	}
	for _, name := range names {
		text, err := source.Host().ReadFile(primary[name])
		if err == nil {
			err = h.WriteFile(own[name], text, host.ServerFileMode)
		}
		if err != nil {
			return fmt.Errorf("could not copy %s of node %d: %w", filepath.Base(primary[name]), r.primary.ID, err)
		}
	}
	return nil
}

// findForeignHistory returns the name of a history file in the node's archive that would lead a standby away from
// the primary's timeline, or "". An archive has one if it was in use before a major upgrade.
func (e *Engine) findForeignHistory(ctx context.Context, p *jobPlan) string {
	if e.topology.Current().LastUpgrade() == 0 {
		return ""
	}
	command, _ := p.instance.RestoreCommand(ctx) // A node without a configuration gets the primary's command.
	if command == "" {
		primary, _ := e.querySettingValues(ctx, p, "restore_command")
		command = primary["restore_command"]
	}
	ctx, cancel := context.WithTimeout(ctx, e.cfg.Timeout)
	defer cancel()
	if name := (p.facts.PrimaryServer.Timeline + 1).HistoryFile(); command != "" && p.instance.ArchiveHas(ctx, command, name) {
		return name
	}
	return ""
}
