package admin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Several checks on several members meet the same fault. Like knownCauses, these patterns work on text.
var (
	memberPrefix = regexp.MustCompile(`^member (\S+) (?:cannot|could not|has not) `)
	sshFailure   = regexp.MustCompile(`\bssh \S+: [^:]+`)
)

// mergeRepeats leaves one finding for each subject and cause: the gravest, with all members that have reported it.
func mergeRepeats(all []finding) (merged []finding) {
	type key struct{ subject, cause, command string }
	index := map[key]int{}
	for _, f := range all {
		if strings.HasPrefix(f.subject, "node ") { // Each layer that has passed an error on has named the node.
			for repeated := ": " + f.subject + ": "; strings.Contains(f.problem, repeated); {
				f.problem = strings.Replace(f.problem, repeated, ": ", 1)
			}
		}
		cause := f.problem
		if match := memberPrefix.FindStringSubmatch(f.problem); match != nil {
			f.members, cause = []string{match[1]}, strings.TrimPrefix(f.problem, "member "+match[1])
		}
		k := key{f.subject, cmp.Or(sshFailure.FindString(cause), cause), f.command}
		switch i, repeats := index[k]; {
		case f.result == "" || f.result == "ok" || f.result == "failed": // These rows give a subject's state.
			merged = append(merged, f)
		case !repeats:
			index[k], merged = len(merged), append(merged, f)
		default:
			members := slices.Concat(merged[i].members, f.members)
			if f.outranks(merged[i]) {
				merged[i] = f
			}
			merged[i].members = members
		}
	}
	return merged
}

func (f finding) outranks(other finding) bool {
	if f.severity != other.severity {
		return f.severity > other.severity
	}
	return other.result == notChecked && f.result != notChecked
}

// nameMembers adds the members to the problems that do not name them yet.
func nameMembers(all []finding) []finding {
	for i, f := range all {
		switch names := slices.Compact(slices.Sorted(slices.Values(f.members))); {
		case len(names) > 1:
			all[i].problem += " (seen by members " + joinList(names, "and") + ")"
		case len(names) == 1 && !strings.HasPrefix(f.problem, "member "+names[0]+" "):
			all[i].problem += " (seen by member " + names[0] + ")"
		}
	}
	return all
}
