package privilege

import (
	"fmt"
	"slices"
	"strings"
)

// objects returns the distinct objects of one kind as a comma-separated list, which may be empty.
func (m Missing) objects(k kind) string {
	var names []string
	for _, r := range m {
		if r.kind == k && !slices.Contains(names, r.object) {
			names = append(names, r.object)
		}
	}
	return strings.Join(names, ", ")
}

// phrases returns one phrase for each kind of missing privilege, by applying the kind's format to its
// objects.
func (m Missing) phrases(formats map[kind]string) []string {
	var list []string
	for k := member; k <= settingEnabled; k++ {
		if objects := m.objects(k); objects != "" {
			list = append(list, fmt.Sprintf(formats[k], objects))
		}
	}
	return list
}

// Problem says which privileges the role lacks, for example: role "pgherd" lacks REPLICATION; EXECUTE
// on pg_promote(boolean, integer).
func (m Missing) Problem(role string) string {
	return fmt.Sprintf("role %q lacks ", role) + strings.Join(m.phrases(map[kind]string{
		member: "%s", attribute: "%s", execute: "EXECUTE on %s", view: "SELECT on %s",
		alterSystem: "ALTER SYSTEM on %s", set: "SET on %s", superuser: "SUPERUSER (needed for %s)", settingEnabled: "ALTER SYSTEM, because %s is off",
	}), "; ")
}

// Grants returns the statements that grant the missing privileges to role. A superuser must run them on
// the primary, in the monitor's database. If a setting is off, the last entry is an instruction, not
// SQL.
func (m Missing) Grants(role string) []string {
	quoted := `"` + strings.NewReplacer("\x00", "", `"`, `""`, "%", "%%").Replace(role) + `"` // The name becomes part of a format.
	to, alter := " TO "+quoted, "ALTER ROLE "+quoted
	return m.phrases(map[kind]string{
		member: "GRANT %s" + to, attribute: alter + " %s", execute: "GRANT EXECUTE ON FUNCTION %s" + to, view: "GRANT SELECT ON %s" + to,
		alterSystem: "GRANT ALTER SYSTEM ON PARAMETER %s" + to, set: "GRANT SET ON PARAMETER %s" + to, superuser: alter + " SUPERUSER /* for %s, unless the nodes have access local or ssh */",
		settingEnabled: "set %s = on in postgresql.conf of every node and reload it, or give the nodes access local or ssh",
	})
}

// DisabledSettingFix says how to enable a setting that blocks even superusers. It returns "" if no such
// setting is off.
func (m Missing) DisabledSettingFix() string {
	if name := m.objects(settingEnabled); name != "" {
		return fmt.Sprintf("set %s = on in postgresql.conf of every node and reload it", name)
	}
	return ""
}

// Remedy returns a hint that says how to grant the missing privileges.
func (m Missing) Remedy(role, database string) string {
	if off := m.DisabledSettingFix(); off != "" && len(m) == 1 {
		return "S" + off[1:] + ", or give the nodes access local or ssh."
	}
	return fmt.Sprintf("On the primary, in database %s, run: %s; pgherd role prints a script that grants all privileges that pgherd needs.",
		database, strings.Join(m.Grants(role), "; "))
}
