package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// With returns a copy of c in which one key, such as pool.size, has a new value. The value is written
// as in the file, for example 30s or [a, b]. Nodes, databases, users and keys that need a restart
// cannot be set this way. Errors name the key.
func (c *Config) With(key, value string) (*Config, error) {
	next := *c
	v, err := next.fieldByKey(key)
	if err != nil {
		return nil, err
	}
	if k := v.Kind(); k == reflect.Map || isSection(v.Type()) || (k == reflect.Slice && isSection(v.Type().Elem())) {
		return nil, fmt.Errorf("%s: cannot be set because it is not a single value; change it in the configuration file", key)
	}
	if DeclarationOf(key).Restart {
		return nil, fmt.Errorf("%s: cannot be changed without restarting pgherd", key)
	}
	node := yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
	if v.Kind() == reflect.Slice && (strings.HasPrefix(strings.TrimSpace(value), "[") || strings.HasPrefix(value, "- ")) {
		if node, err = parseList(value); err != nil {
			return nil, fmt.Errorf("%s: expected a list such as [a, b], found %q", key, value)
		}
	}
	r := &report{lines: map[string]int{}}
	decoder{report: r}.decodeValue(&node, v, key)
	if len(r.errs) == 0 {
		r.errs = introducedErrors(c, &next)
	}
	if len(r.errs) > 0 {
		return nil, errors.New(r.errs[0].Msg)
	}
	return &next, nil
}

// WithValueOf returns a copy of c in which a key or a section has the value that it has in other.
func (c *Config) WithValueOf(other *Config, key string) (*Config, error) {
	next, source := *c, *other
	v, err := next.fieldByKey(key)
	if err != nil {
		return nil, err
	}
	original, _ := source.fieldByKey(key)
	v.Set(original)
	if errs := introducedErrors(c, &next); len(errs) > 0 {
		return nil, errors.New(errs[0].Msg)
	}
	return &next, nil
}

// introducedErrors returns the validation errors that next has and c does not have. Checks that depend
// on which keys are present in the file fail for both, because that information is not available here.
func introducedErrors(c, next *Config) []*Error {
	before, after := &report{}, &report{}
	validator{before}.checkConfig(c)
	validator{after}.checkConfig(next)
	return slices.DeleteFunc(after.errs, func(e *Error) bool {
		return slices.ContainsFunc(before.errs, func(old *Error) bool { return old.Msg == e.Msg })
	})
}

// parseList parses a YAML list.
func parseList(text string) (yaml.Node, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		return document, err
	}
	if len(document.Content) != 1 || document.Content[0].Kind != yaml.SequenceNode {
		return document, errors.New("not a list")
	}
	return *document.Content[0], nil
}

// fieldByKey returns the struct field for a key that is not inside a list or a map.
func (c *Config) fieldByKey(key string) (reflect.Value, error) {
	v, name := reflect.ValueOf(c).Elem(), ""
	for part := range strings.SplitSeq(key, ".") {
		if !isSection(v.Type()) {
			return v, fmt.Errorf("%s: %s is not a section; change lists and mappings in the configuration file", key, name)
		}
		s := section{name: name, fields: fieldsOf(v)}
		f := s.field(part)
		if f == nil {
			return v, errors.New(unknownKeyMessage(name, part, s.names()))
		}
		v, name = f.value, joinKey(name, part)
	}
	return v, nil
}
