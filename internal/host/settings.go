package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// recoveryTargets are the parameters that would make a standby stop replay and become a primary.
// ConfigureStandby removes them.
var recoveryTargets = []string{
	"recovery_target", "recovery_target_name", "recovery_target_time", "recovery_target_xid", "recovery_target_lsn",
}

// ConfigureStandby makes a stopped node a standby of the server in primaryConninfo. It writes
// primary_conninfo, primary_slot_name ("" for no slot), recovery_target_timeline, hot_standby and
// standby.signal, and removes recovery.signal.
func (i *Instance) ConfigureStandby(primaryConninfo, slot string) error {
	err := i.Configure(map[string]string{
		"primary_conninfo":         primaryConninfo,
		"primary_slot_name":        slot,
		"recovery_target_timeline": "latest",
		"hot_standby":              "on", // Otherwise the standby would accept no connections.
	}, recoveryTargets...)
	if err != nil {
		return err
	}
	if err := i.clearRecoveryTargets(); err != nil {
		return err
	}
	if err := i.host.WriteFile(i.file("standby.signal"), nil, ServerFileMode); err != nil {
		return i.wrapError("could not create standby.signal", err)
	}
	if err := i.host.RemoveAll(i.file("recovery.signal")); err != nil {
		return i.wrapError("could not remove recovery.signal", err)
	}
	return nil
}

// PrimaryConninfo returns the node's configured primary_conninfo, or "" if it is not set. The value may
// contain a password.
func (i *Instance) PrimaryConninfo(ctx context.Context) (string, error) {
	return i.readSetting(ctx, "primary_conninfo")
}

// PrimarySlot returns the node's configured primary_slot_name.
func (i *Instance) PrimarySlot(ctx context.Context) (string, error) {
	return i.readSetting(ctx, "primary_slot_name")
}

// ClusterName returns the node's configured cluster_name.
func (i *Instance) ClusterName(ctx context.Context) (string, error) {
	return i.readSetting(ctx, "cluster_name")
}

// DropSettings removes the lines that set the named parameters from the text of a configuration file.
func DropSettings(text []byte, names ...string) []byte {
	rest, _ := editSettings(text, nil, names) // Only setting a parameter can fail.
	return rest
}

// Configure sets parameters in the postgresql.auto.conf of a stopped node, which overrides all other
// files. It deletes earlier lines for these parameters and for those in remove. It also deletes them
// from the command line of the next start, which would override the file. Everything else is preserved.
func (i *Instance) Configure(set map[string]string, remove ...string) error {
	if running, err := i.Running(); err != nil {
		return err
	} else if running {
		return i.wrapError("cannot edit the configuration", errors.New("the server is running: use ALTER SYSTEM, or stop it first"))
	}
	if _, err := i.editAutoConf(set, remove); err != nil {
		return err
	}
	return i.dropOptions(append(slices.Collect(maps.Keys(set)), remove...))
}

// editSettings rewrites the text of a configuration file. Names are compared
// without regard to case, as the server does.
func editSettings(old []byte, set map[string]string, remove []string) ([]byte, error) {
	drop := map[string]bool{}
	for _, name := range remove {
		drop[strings.ToLower(name)] = true
	}
	for name := range set {
		drop[strings.ToLower(name)] = true
	}
	var out bytes.Buffer
	for line := range bytes.Lines(old) {
		if !drop[strings.ToLower(settingName(line))] {
			out.Write(bytes.TrimRight(line, "\r\n"))
			out.WriteByte('\n')
		}
	}
	lines, err := formatSettings(set)
	out.WriteString(lines)
	return out.Bytes(), err
}

var (
	leadingName   = regexp.MustCompile(`^\s*([A-Za-z_][A-Za-z0-9_$.]*)`)
	parameterName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_$]*(\.[A-Za-z_][A-Za-z0-9_$]*)?$`)
)

// settingName returns the parameter that a line sets, or "" for a comment.
func settingName(line []byte) string {
	if m := leadingName.FindSubmatch(line); m != nil {
		return string(m[1])
	}
	return ""
}

// formatSettings writes one line per parameter, sorted by name.
func formatSettings(set map[string]string) (string, error) {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if !parameterName.MatchString(name) {
			return "", fmt.Errorf("%q is not a valid parameter name", name)
		}
		if strings.ContainsAny(set[name], "\n\r\x00") {
			return "", fmt.Errorf("the value of %s must be one line", name)
		}
		fmt.Fprintf(&b, "%s = %s\n", name, quoteSetting(set[name]))
	}
	return b.String(), nil
}

// quoteSetting quotes a value for postgresql.conf, where backslashes must be escaped as well as quotes.
func quoteSetting(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(value) + "'"
}

// RaiseSettings raises those parameters of a stopped server that are below their values in minimums,
// and returns their names in sorted order. It ignores errors in the configuration, which the next start
// reports.
func (i *Instance) RaiseSettings(ctx context.Context, minimums map[string]int32) (raised []string, err error) {
	set := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(minimums)) {
		text, err := i.readSetting(ctx, name)
		if _, invalidConfig := errors.AsType[*ExitError](err); invalidConfig {
			return nil, ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		if current, err := strconv.Atoi(text); err != nil || current >= int(minimums[name]) {
			continue
		}
		raised = append(raised, name)
		set[name] = strconv.Itoa(int(minimums[name]))
	}
	if len(raised) == 0 {
		return nil, nil
	}
	return raised, i.Configure(set)
}
