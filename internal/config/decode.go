package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

// decoder copies a YAML tree into structs according to their yaml tags. It replaces the YAML library's
// decoder so that all errors are found in one pass, each with its line and key.
type decoder struct {
	*report
	lookupEnv func(name string) (string, bool) // lookupEnv expands ${NAME}. If it is nil, values are used literally.
}

// decodeValue decodes n, which was found at key, into v.
func (d decoder) decodeValue(n *yaml.Node, v reflect.Value, key string) {
	switch {
	case usesReferences(n):
		d.failAt(n.Line, key, "anchors, aliases and tags are not supported; quote a value that begins with &, * or !")
	case isSection(v.Type()):
		d.decodeSection(n, v, key)
	case v.Kind() == reflect.Slice:
		d.decodeList(n, v, key)
	case v.Kind() == reflect.Map:
		d.decodeMap(n, v, key)
	case v.Kind() == reflect.Pointer: // A pointer represents an optional value.
		v.Set(reflect.New(v.Type().Elem()))
		applyDefaults(v.Elem())
		d.decodeValue(n, v.Elem(), key)
	default:
		d.decodeScalar(n, v, key)
	}
}

// applyDefaults fills in the defaults of a newly created value, if its type has any.
func applyDefaults(v reflect.Value) {
	if s, ok := v.Addr().Interface().(interface{ setDefaults() }); ok {
		s.setDefaults()
	}
}

// isSection reports whether t is a mapping in the file.
func isSection(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t != reflect.TypeFor[Secret]()
}

func (d decoder) decodeSection(n *yaml.Node, v reflect.Value, key string) {
	if isNull(n) {
		return // All keys of the section are commented out.
	}
	if n.Kind != yaml.MappingNode {
		d.failAt(n.Line, key, "expected keys and values, found %s", kindName(n))
		return
	}
	s := section{name: key, fields: fieldsOf(v), seen: make(map[string]int)}
	for i := 0; i+1 < len(n.Content); i += 2 {
		d.decodeEntry(&s, n.Content[i], n.Content[i+1])
	}
}

// section is the state of decoding one mapping.
type section struct {
	name     string
	fields   []field
	seen     map[string]int // seen maps each key that has been decoded to its line.
	previous *field         // previous is the field of the previous entry, or nil if that entry's key was unknown.
}

// field is one key of a section, with the struct field that holds its value.
type field struct {
	name  string
	value reflect.Value
	tag   reflect.StructTag
}

// fieldsOf returns the fields of a section, including those of embedded structs. A field with the tag
// "-" is not a key.
func fieldsOf(v reflect.Value) (fields []field) {
	for i := range v.NumField() {
		if f := v.Type().Field(i); f.Anonymous {
			fields = append(fields, fieldsOf(v.Field(i))...)
		} else if name := f.Tag.Get("yaml"); name != "-" {
			fields = append(fields, field{name, v.Field(i), f.Tag})
		}
	}
	return fields
}

func (s *section) field(name string) *field {
	for i := range s.fields {
		if s.fields[i].name == name {
			return &s.fields[i]
		}
	}
	return nil
}

// fieldFor returns the field that receives the value n of a key. The key nodes has two fields: a list,
// and a Discovery for a mapping that is not a node.
func (s *section) fieldFor(name string, n *yaml.Node) *field {
	for i, f := range s.fields {
		if f.name == name && n.Kind == yaml.MappingNode && f.value.Type() == reflect.TypeFor[*Discovery]() && !isSingleNode(n) {
			return &s.fields[i]
		}
	}
	return s.field(name)
}

func (s *section) names() []string {
	names := make([]string, len(s.fields))
	for i, f := range s.fields {
		names[i] = f.name
	}
	return slices.Compact(names)
}

// nodeByNumber matches keys such as nodes.0.weight and nodes[0].weight, as the console and errors write them.
var nodeByNumber = regexp.MustCompile(`^nodes(\.\d+|\[\d*\])($|\.)`)

func (d decoder) decodeEntry(s *section, k, n *yaml.Node) {
	previous := s.previous
	s.previous = s.fieldFor(k.Value, n)
	key := joinKey(s.name, k.Value)
	first, duplicate := s.seen[k.Value]
	switch {
	case k.Kind != yaml.ScalarNode:
		d.failAt(k.Line, s.name, "a key must be a single value, found %s", kindName(k))
	case s.previous == nil && previous.isSecret() && isNull(n):
		// In {password: a,b}, YAML reads b as a key. It is part of the password, so the message must
		// not show it.
		d.failAt(k.Line, joinKey(s.name, previous.name), "followed by an unknown key without a value; quote a password that contains commas")
		s.previous = previous
	case s.previous == nil && previous != nil && declared(previous.tag, "command") && k.Line == d.lines[joinKey(s.name, previous.name)]:
		// The same goes for a shell command, which may contain a secret.
		d.failAt(k.Line, joinKey(s.name, previous.name), "followed by an unknown key; quote a command that contains commas")
		s.previous = previous
	case s.previous == nil && nodeByNumber.MatchString(k.Value):
		d.failAt(k.Line, key, "a node cannot be addressed by its number; write the key in the node's entry in the list nodes")
	case s.previous == nil:
		d.add(k.Line, key, unknownKeyMessage(s.name, k.Value, s.names()))
	case duplicate:
		d.failAt(k.Line, key, "set twice, first on line %d", first)
	default:
		s.seen[k.Value] = k.Line
		d.lines[key] = k.Line
		if declared(s.previous.tag, "command") && !declared(s.previous.tag, "expanded") {
			d.lookupEnv = nil // The shell expands the variables.
		}
		d.decodeValue(n, s.previous.value, key)
	}
}

func (f *field) isSecret() bool {
	return f != nil && f.value.Type() == reflect.TypeFor[Secret]()
}

// decodeMap decodes a mapping whose keys are names that the user chooses.
func (d decoder) decodeMap(n *yaml.Node, v reflect.Value, key string) {
	if isNull(n) {
		return
	}
	if n.Kind != yaml.MappingNode {
		d.failAt(n.Line, key, "expected a mapping with a name for each entry, found %s", kindName(n))
		return
	}
	v.Set(reflect.MakeMap(v.Type()))
	for i := 0; i+1 < len(n.Content); i += 2 {
		d.decodeMapEntry(v, n.Content[i], n.Content[i+1], key)
	}
}

func (d decoder) decodeMapEntry(table reflect.Value, k, n *yaml.Node, key string) {
	entryKey := joinKey(key, k.Value)
	name := reflect.ValueOf(k.Value)
	switch {
	case k.Kind != yaml.ScalarNode || k.Value == "":
		d.failAt(k.Line, key, "expected a name before each entry")
		return
	case k.Style == 0 && hasPastedSpaceAround(k.Value):
		d.failAt(k.Line, key, "%s", pastedSpaceMessage)
		return
	case table.MapIndex(name).IsValid():
		d.failAt(k.Line, entryKey, "set twice, first on line %d", d.lines[entryKey])
		return
	}
	d.lines[entryKey] = k.Line
	entry := reflect.New(table.Type().Elem()).Elem()
	applyDefaults(entry)
	d.decodeValue(n, entry, entryKey)
	table.SetMapIndex(name, entry)
}

func (d decoder) decodeScalar(n *yaml.Node, v reflect.Value, key string) {
	switch {
	case isNull(n):
		d.failAt(n.Line, key, "has no value; specify one or remove the key")
	case n.Kind != yaml.ScalarNode:
		d.failAt(n.Line, key, "expected %s, found %s", expectedFormat(v), kindName(n))
	case n.Style == 0 && strings.IndexAny(n.Value, typographicQuotes) == 0:
		d.failAt(n.Line, key, `the value begins with a typographic quotation mark; replace it with " or ', or quote the whole `+
			"value if the mark is part of it")
	case n.Style == 0 && v.Type() != reflect.TypeFor[Secret]() && hasPastedSpaceAround(n.Value):
		d.failAt(n.Line, key, "%s", pastedSpaceMessage)
	default:
		if text := d.expandEnv(n, v, key); !d.hasError(key) && !setScalar(v, text) {
			d.failAt(n.Line, key, "expected %s, found %q", expectedFormat(v), text)
		} else if value, ok := v.Interface().(time.Duration); ok {
			d.warnIfWrongUnit(key, text, value)
		}
	}
}

// typographicQuotes are the quotation marks that YAML treats as ordinary characters.
const typographicQuotes = "“”„‟‘’‚«»"

// expandEnv replaces each ${NAME} with the value of the environment variable, as container templates
// expect. It skips passwords, which the resolver expands.
func (d decoder) expandEnv(n *yaml.Node, v reflect.Value, key string) string {
	if d.lookupEnv == nil || v.Type() == reflect.TypeFor[Secret]() {
		return n.Value
	}
	return regexp.MustCompile(`\$\{[^}]*\}`).ReplaceAllStringFunc(n.Value, func(found string) string {
		value, err := lookupVariable(found, d.lookupEnv)
		if err != nil {
			d.failAt(n.Line, key, "%v", err)
		}
		return value
	})
}

// lookupVariable returns the value of a ${NAME} reference. It strips trailing newlines, which "echo"
// often leaves in a container's secret.
func lookupVariable(text string, lookup func(string) (string, bool)) (string, error) {
	m := regexp.MustCompile(`^\$\{([A-Za-z_][A-Za-z0-9_]*)(.*)\}$`).FindStringSubmatch(text)
	if m == nil || m[2] != "" {
		return "", fmt.Errorf("invalid environment variable reference %s; only the form ${NAME} is supported", text)
	}
	value, ok := lookup(m[1])
	if !ok {
		return "", fmt.Errorf("the environment variable %s is not set", m[1])
	}
	return strings.TrimRight(value, "\r\n"), nil
}

// usesReferences reports whether n is an alias, or has an anchor or a tag.
func usesReferences(n *yaml.Node) bool {
	return n.Kind == yaml.AliasNode || n.Anchor != "" || n.Style&yaml.TaggedStyle != 0
}

func isNull(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

// kindName describes the kind of a YAML node. It never shows the value, which might be a misplaced
// password.
func kindName(n *yaml.Node) string {
	switch n.Kind {
	case yaml.SequenceNode:
		return "a list"
	case yaml.MappingNode:
		return "keys and values"
	case yaml.AliasNode:
		return "an alias"
	default:
		return "a single value"
	}
}
