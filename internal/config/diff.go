package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Diff returns the keys whose values differ, such as pool.size or log.level. A list or map of sections
// counts as one key.
func Diff(a, b *Config) []string {
	return slices.Compact(diff(reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem(), "")) // Two fields are named nodes.
}

func diff(a, b reflect.Value, prefix string) []string {
	var changed []string
	for i, f := range fieldsOf(a) {
		name, other := joinKey(prefix, f.name), fieldsOf(b)[i].value
		switch {
		case isSection(f.value.Type()):
			changed = append(changed, diff(f.value, other, name)...)
		case !reflect.DeepEqual(f.value.Interface(), other.Interface()):
			changed = append(changed, name)
		}
	}
	return changed
}

// NeedRestart returns the keys in changed, a result of Diff, that take effect only after a restart. A
// node's weight, failover_priority and zone can change without one; see SameNodes. For adding and removing
// nodes, see Roster. Within a further cluster, the same rules apply to the result of ForCluster.
func NeedRestart(changed []string, a, b *Config) []string {
	var needRestart []string
	for _, key := range changed {
		switch {
		case key == "nodes" && SameNodes(a, b):
		case key == "clusters" && !slices.Equal(a.ClusterNames(), b.ClusterNames()), DeclarationOf(key).Restart:
			needRestart = append(needRestart, key)
		}
	}
	return needRestart
}

// Describe returns a key with its old and new value, for display.
func Describe(a, b *Config, key string) string {
	if v := reflect.ValueOf(a.Value(key)); v.Kind() == reflect.Map || (v.Kind() == reflect.Slice && isSection(v.Type().Elem())) {
		return key + ": changed"
	}
	return fmt.Sprintf("%s: %v -> %v", key, shown(a.Value(key)), shown(b.Value(key)))
}

// shown returns what an optional value points to.
func shown(value any) any {
	v := reflect.ValueOf(value)
	switch {
	case v.Kind() != reflect.Pointer:
		return value
	case v.IsNil():
		return "not set"
	}
	return v.Elem().Interface()
}

// Value returns the value of a key that is not inside a list or a map.
func (c *Config) Value(key string) any {
	v := reflect.ValueOf(c).Elem()
	for name := range strings.SplitSeq(key, ".") {
		s := section{fields: fieldsOf(v)}
		v = s.field(name).value
	}
	return v.Interface()
}

// WithStartupValues returns the configuration that is in effect: a copy of c in which the keys that
// need a restart have their values from started.
func (c *Config) WithStartupValues(started *Config) *Config {
	result, before := *c, *started
	for _, key := range NeedRestart(Diff(started, c), started, c) {
		current, _ := result.fieldByKey(key) // Every key that Diff returns exists in both.
		atStartup, _ := before.fieldByKey(key)
		current.Set(atStartup)
	}
	result.Discovery = started.Discovery // This is the second field of the key nodes.
	return &result
}

// PendingRestart returns the keys, in the form that Settings uses, whose new values take effect only
// after a restart. c is the configuration in effect, and file is the one that was read last.
func (c *Config) PendingRestart(file *Config) []string {
	changed, next := NeedRestart(Diff(c, file), c, file), map[string]string{}
	for _, s := range file.Settings() {
		next[s.Key] = s.Value
	}
	var pending []string
	for _, s := range c.Settings() {
		section := sectionKey(s.Key)
		if slices.Contains(changed, section) && (section == s.Key || next[s.Key] != s.Value) {
			pending = append(pending, s.Key)
		}
	}
	return pending
}
