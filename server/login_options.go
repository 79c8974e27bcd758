package server

import (
	"cmp"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// startupSettings returns the settings in a startup packet, including those in its options parameter.
func startupSettings(params map[string]string) (pool.Settings, error) {
	var s pool.Settings
	options, err := parseOptions(params["options"])
	if err != nil {
		return s, err
	}
	for name, value := range params {
		switch name {
		case "user", "database", "options", "replication":
		default:
			options = append(options, pool.Setting{Name: name, Value: value})
		}
	}
	for _, o := range options {
		o.Name = strings.ToLower(o.Name)
		previous, _ := s.Lookup(o.Name)
		s = s.Put(o.After(previous))
	}
	return s, nil
}

// parseOptions parses the options startup parameter: "-c name=value" and "--name=value", separated by
// white space. A backslash escapes the next character.
func parseOptions(options string) ([]pool.Setting, error) {
	words := splitOptions(options)
	var list []pool.Setting
	for i := 0; i < len(words); i++ {
		word := words[i]
		switch {
		case word == "-c" && i+1 < len(words):
			i++
			word = words[i]
		case strings.HasPrefix(word, "-c"):
			word = word[2:]
		case strings.HasPrefix(word, "--"):
			word = word[2:]
		default:
			return nil, wire.Fatalf(sqlstate.FeatureNotSupported, "unsupported startup option %q", word).WithHint("-c name=value and --name=value are supported.")
		}
		name, value, ok := strings.Cut(word, "=")
		if !ok || name == "" {
			return nil, wire.Fatalf(sqlstate.SyntaxError, "startup option %q is not of the form name=value", word)
		}
		list = append(list, pool.Setting{Name: strings.ReplaceAll(name, "-", "_"), Value: value})
	}
	return list, nil
}

func splitOptions(options string) []string {
	var words []string
	var word strings.Builder
	inside := false
	for i := 0; i < len(options); i++ {
		c := options[i]
		switch {
		case c == '\\' && i+1 < len(options):
			i++
			word.WriteByte(options[i])
			inside = true
		case c == ' ' || c == '\t' || c == '\n':
			if inside {
				words = append(words, word.String())
				word.Reset()
			}
			inside = false
		default:
			word.WriteByte(c)
			inside = true
		}
	}
	if inside {
		words = append(words, word.String())
	}
	return words
}

// maxApplicationName is the length, in bytes, to which PostgreSQL truncates application_name.
const maxApplicationName = 63

// withClientHost appends the client's address to an application name, in the format of PgBouncer's
// application_name_add_host. It truncates a long name to make room.
func withClientHost(name, address string) string {
	name, suffix := cmp.Or(name, "app"), " - "+cmp.Or(address, "unix")
	if room := maxApplicationName - len(suffix); len(name) > room {
		name = strings.ToValidUTF8(name[:max(0, room)], "")
	}
	return name + suffix
}
