package config

import (
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A setting is declared once, in the tags of its struct field. The tag yaml has its name. The tags pgbouncer and
// pgpool have its names in those programs; see Parameter. The tag is has a list of these words:
//
//	restart       It is read only at startup. On a section, this applies to all of its keys.
//	reload        A reload applies it, although its section has the word restart.
//	private       It may contain a password, so only administrators see it. Nobody sees a value of type Secret.
//	command       It is a shell command. That is private, and so is its output. The shell expands its variables.
//	placeholders  The command may contain Pgpool-II's placeholders.
//	expanded      pgherd replaces ${NAME} in the command, as in other values.
//	remote        The command runs on a node's host instead of pgherd's.

// Declaration describes a key.
type Declaration struct {
	// Key is the full name. Within a list or a map, it has the form nodes[].host or databases.NAME.size.
	Key     string
	Restart bool // Restart is set if a change takes effect only after a restart.
	Private bool // Private is set if only administrators may see the value. It is set for every command.
	Command bool
	Remote  bool // Remote is set for a command that runs on a node's host.

	typ reflect.Type // typ is the type of the value, without a pointer.
	tag reflect.StructTag
}

// declared reports whether the tag is has the word.
func declared(tag reflect.StructTag, word string) bool {
	return slices.Contains(strings.Split(tag.Get("is"), ","), word)
}

// Declarations returns the keys that hold a value, in the order of their fields. Callers must not change the result.
func Declarations() []Declaration { return declarations().leaves }

// declarationSet holds the declarations of Config.
type declarationSet struct {
	leaves []Declaration
	byKey  map[string]Declaration // byKey also has the sections.
}

var declarations = sync.OnceValue(func() *declarationSet {
	set := &declarationSet{byKey: map[string]Declaration{}}
	set.addFields(reflect.TypeFor[Config](), "", false)
	return set
})

func (set *declarationSet) addFields(section reflect.Type, prefix string, restart bool) {
	for f := range section.Fields() {
		d := Declaration{Key: joinKey(prefix, f.Tag.Get("yaml")), typ: f.Type, tag: f.Tag,
			Restart: declared(f.Tag, "restart") || (restart && !declared(f.Tag, "reload")),
			Private: declared(f.Tag, "private") || declared(f.Tag, "command"),
			Command: declared(f.Tag, "command"), Remote: declared(f.Tag, "remote")}
		switch t := f.Type; {
		case f.Tag.Get("yaml") == "-", t == reflect.TypeFor[*Discovery]():
			continue
		case f.Anonymous:
			set.addFields(t, prefix, restart)
			continue
		case isSection(t):
			set.addFields(t, d.Key, d.Restart)
		case t.Kind() == reflect.Slice && isSection(t.Elem()):
			set.addFields(t.Elem(), d.Key+"[]", d.Restart)
		case t.Kind() == reflect.Map && isSection(t.Elem()):
			set.addFields(t.Elem(), d.Key+".NAME", d.Restart)
		case t.Kind() == reflect.Pointer:
			d.typ = t.Elem()
			fallthrough
		default:
			set.leaves = append(set.leaves, d)
		}
		set.byKey[d.Key] = d
	}
}

// DeclarationOf returns the declaration of a key or a section, or else of the nearest section that contains it. The
// keys of a further cluster are declared by those at the top level.
func DeclarationOf(key string) Declaration {
	key = strings.TrimPrefix(key, "clusters.NAME.")
	for {
		dot := strings.LastIndexByte(key, '.')
		if d, ok := declarations().byKey[key]; ok || dot < 0 {
			return d
		}
		key = key[:dot]
	}
}

// leafKeys returns the Key of each of the Declarations.
func leafKeys() (keys []string) {
	for _, d := range Declarations() {
		keys = append(keys, d.Key)
	}
	return keys
}
