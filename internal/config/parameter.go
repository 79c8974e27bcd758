package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/durations"
)

// Program is another pooler whose parameter names pgherd knows. Its value is the name of a struct tag.
type Program string

const (
	PgBouncer Program = "pgbouncer"
	Pgpool    Program = "pgpool"
)

// Parameter is a key under its name in another Program. SHOW, SET and pgherd import all convert values with it.
//
// A program's tag lists names, separated by spaces, in the form [section:][~]name[/ms]. In a name, = stands for the
// last part of the key, and * for its section. A section restricts the name to that use of a struct that serves several
// sections. The mark ~ means that the value cannot be converted by itself. The suffix /ms gives the unit of a duration,
// which is otherwise the second.
type Parameter struct {
	Declaration
	Program Program
	Name    string
	Unit    time.Duration // Unit applies to a duration that is written without one.
	Inexact bool          // Inexact is set if the name only corresponds to the key, and takes other values.
}

// Parameters returns the names that the key has in a program.
func (d Declaration) Parameters(program Program) (all []Parameter) {
	parts := strings.Split("."+d.Key, ".")
	section, own := parts[len(parts)-2], parts[len(parts)-1]
	for entry := range strings.FieldsSeq(d.tag.Get(string(program))) {
		if only, rest, restricted := strings.Cut(entry, ":"); restricted {
			entry = rest
			if only != section {
				continue
			}
		}
		p := Parameter{Declaration: d, Program: program, Unit: time.Second}
		entry, p.Inexact = strings.CutPrefix(entry, "~")
		if name, inMilliseconds := strings.CutSuffix(entry, "/ms"); inMilliseconds {
			entry, p.Unit = name, time.Millisecond
		}
		p.Name = strings.NewReplacer("=", own, "*", section).Replace(entry)
		all = append(all, p)
	}
	return all
}

// Parameters returns a program's names for the keys outside databases, users and further clusters. Callers must not
// change the result.
func Parameters(program Program) []Parameter { return generalParameters()[program] }

var generalParameters = sync.OnceValue(func() map[Program][]Parameter {
	all := map[Program][]Parameter{}
	for _, d := range Declarations() {
		if !strings.Contains(d.Key, ".NAME.") {
			all[PgBouncer] = append(all[PgBouncer], d.Parameters(PgBouncer)...)
			all[Pgpool] = append(all[Pgpool], d.Parameters(Pgpool)...)
		}
	}
	return all
})

// FindParameter looks a name up in the Parameters of the given programs.
func FindParameter(name string, programs ...Program) (Parameter, bool) {
	for _, program := range programs {
		for _, p := range Parameters(program) {
			if p.Name == name {
				return p, true
			}
		}
	}
	return Parameter{}, false
}

// Translation is what a parameter's value means in pgherd.
type Translation struct {
	Key   string
	Value any    // Value is a string, a bool, a number or a []string, as the file would have it.
	Note  string // Note explains a value that had to be replaced, or is "".
	// Differs is set if clients will notice what Note describes.
	Differs bool
}

// Translate converts a value of the parameter. Its errors name the parameter. maxClients is the value of
// max_client_conn, which replaces a pool size that has no limit.
func (p Parameter) Translate(value string, maxClients int) (Translation, error) {
	t := Translation{Key: p.Key}
	number, err := durations.Parse(value, p.Unit)
	zero := err == nil && number == 0
	switch word := strings.ToLower(value); p.Name {
	case "client_login_timeout", "server_connect_timeout", "authentication_timeout", "connect_timeout", "health_check_timeout":
		if zero {
			value, t.Note = "10min", p.Name+" = 0 became 10 minutes, because pgherd cannot disable this timeout"
		}
	case "default_pool_size", "pool_size":
		if zero {
			value = strconv.Itoa(maxClients)
			t.Note = p.Name + " = 0 became the value of max_client_conn, because a pool in pgherd always has a limit"
		}
	case "server_lifetime":
		if zero { // PgBouncer then uses each connection once, but 0 would keep it forever in pgherd.
			value = "1ms"
		}
	case "reserve_pool_timeout":
		if zero {
			return Translation{Key: "pool.reserve_size", Value: 0, Note: p.Name + " = 0 disables the reserve, so it became pool.reserve_size = 0"}, nil
		}
	case "auth_type":
		if word == "plain" {
			value = "password"
		} else if word == "trust" {
			t.Note = "unlike PgBouncer, pgherd also trusts the users that are not in the users file"
		}
	case "verbose":
		value = "debug"
		if zero {
			value = "info"
		}
	case "log_min_messages":
		value = pgpoolLogLevel(word)
	case "primary_routing_query_pattern_list", "black_query_pattern_list":
		t.Value = append([]string{}, patternListItem.FindAllString(value, -1)...)
		return t, nil
	case "reset_query_list":
		value, t.Note = resetQuery(value)
		t.Differs = t.Note != ""
	}
	if p.Inexact || p.Name == "num_init_children" {
		return t, fmt.Errorf("%s has no exact equivalent; its counterpart is %s", p.Name, p.Key)
	}
	var ok bool
	t.Value, ok = p.Convert(value, p.Unit)
	if !ok {
		return t, fmt.Errorf("%q is not a valid value of %s", value, p.Name)
	}
	return t, nil
}

// pgpoolLogLevel converts a value of log_min_messages. Below fatal, Pgpool-II logs what pgherd logs at the level info.
func pgpoolLogLevel(level string) string {
	switch strings.TrimRight(level, "12345") {
	case "debug":
		return "debug"
	case "info", "notice", "warning", "error", "log":
		return "info"
	case "fatal", "panic":
		return "error"
	}
	return level
}

var (
	// patternListItem matches one item of a semicolon-separated list, in which \; is a literal semicolon.
	patternListItem = regexp.MustCompile(`(?:\\.|[^\\;])+`)

	leadingAbort = regexp.MustCompile(`(?i)^\s*abort\s*(;|$)`)
)

// resetQuery converts a value of reset_query_list.
func resetQuery(list string) (query, note string) {
	const discard = "DISCARD ALL"
	query = strings.Trim(leadingAbort.ReplaceAllString(list, ""), " ;")
	switch upper := strings.ToUpper(query); {
	case upper == discard:
		return discard, ""
	case strings.Contains(upper, discard): // PostgreSQL refuses it in a query with several statements.
		return discard, "of reset_query_list, pgherd runs only " + discard
	}
	return query, ""
}

// Convert converts a value from the syntax that the other programs share to that of the key. unit applies to a
// duration without one.
func (d Declaration) Convert(text string, unit time.Duration) (value any, ok bool) {
	switch reflect.Zero(d.typ).Interface().(type) {
	case []string:
		return SplitList(text), true
	case time.Duration:
		duration, err := durations.Parse(text, unit)
		return duration.String(), err == nil
	case bool:
		return ParseBool(text)
	case int:
		n, err := strconv.Atoi(text)
		return n, err == nil
	case float64:
		n, err := parseFloat(text)
		return n, err == nil
	case FileMode:
		n, err := strconv.ParseUint(text, 0, 32) // As in C, only a leading zero means octal.
		return FileMode(n).String(), err == nil
	case Size:
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return Size(n).String(), true
		}
		size, err := sections.ParseSize(text)
		return size.String(), err == nil
	}
	return text, true
}

// IsDuration reports whether the key's value is a duration.
func (d Declaration) IsDuration() bool { return d.typ == reflect.TypeFor[time.Duration]() }

// IsList reports whether the key's value is a list.
func (d Declaration) IsList() bool { return d.typ.Kind() == reflect.Slice }

// IsSecret reports whether the key's value is a password, which not even administrators see.
func (d Declaration) IsSecret() bool { return d.typ == reflect.TypeFor[Secret]() }

// Format writes a value of the key as the parameter's program shows it.
func (p Parameter) Format(value any) string {
	switch v := value.(type) {
	case time.Duration:
		return strconv.FormatFloat(float64(v)/float64(p.Unit), 'f', -1, 64)
	case Size:
		return strconv.FormatInt(int64(v), 10)
	case bool:
		if p.Program == PgBouncer {
			return map[bool]string{true: "1", false: "0"}[v]
		}
		return map[bool]string{true: "on", false: "off"}[v]
	case LogLevel:
		if p.Program == PgBouncer {
			return p.Format(v.String() == "debug" || v.String() == "trace")
		}
		return map[string]string{"trace": "debug5", "debug": "debug1", "info": "info", "warn": "warning", "error": "fatal"}[v.String()]
	case []string:
		switch {
		case p.Program == PgBouncer:
			return strings.Join(v, ", ")
		case strings.HasSuffix(p.Name, "_pattern_list"):
			return strings.Join(v, ";")
		}
		return strings.Join(v, ",")
	}
	return fmt.Sprint(value)
}

// ParseBool parses a Boolean as the other programs write it.
func ParseBool(text string) (on, ok bool) {
	word := strings.ToLower(text)
	on = slices.Contains([]string{"1", "on", "true", "yes", "t", "y"}, word)
	return on, on || slices.Contains([]string{"0", "off", "false", "no", "f", "n"}, word)
}

// SplitList splits text at commas, and drops empty and repeated items.
func SplitList(text string) []string {
	words := []string{}
	for word := range strings.SplitSeq(text, ",") {
		word = strings.TrimSpace(word)
		if word != "" && !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return words
}
