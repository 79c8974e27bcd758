package migration

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/durations"
)

// parameters holds the last setting of each parameter of a file.
type parameters map[string]setting

// get returns the value of a parameter, or defaultValue if the file does not set it.
func (p parameters) get(name, defaultValue string) string {
	if s, ok := p[name]; ok {
		return s.value
	}
	return defaultValue
}

// addDefaults adds the parameters that the file does not set, so that they are converted like the others.
func (p parameters) addDefaults(program string, defaults map[string]string) {
	for name, value := range defaults {
		if _, ok := p[name]; !ok {
			p[name] = setting{name: name, value: value, location: program + "'s default", isDefault: true}
		}
	}
}

// isOn returns a Boolean parameter, and refuses the file if the value is not a Boolean.
func (d *draft) isOn(p parameters, name string) bool {
	s, ok := p[name]
	on, valid := config.ParseBool(expandVariables(s.value))
	if ok && !valid {
		d.refuse("%s: %s must be on or off, but is %q", s.location, name, s.value)
	}
	return on
}

// number returns a parameter that is a whole number, and refuses the file if the value is not one.
func (d *draft) number(p parameters, name string, defaultValue int) int {
	s, ok := p[name]
	if !ok {
		return defaultValue
	}
	n, err := strconv.Atoi(expandVariables(s.value))
	if err != nil {
		d.refuse("%s: %s must be a whole number, but is %q", s.location, name, s.value)
	}
	return n
}

// convertGeneric converts a parameter that maps directly to a pgherd key, and reports a parameter that does not.
func (d *draft) convertGeneric(s setting) {
	switch p, found := config.FindParameter(s.name, d.names); {
	case found && !p.Inexact:
		d.convertTo(p, s)
	case found, config.HasNoEquivalent(strings.TrimRight(s.name, "0123456789")):
		d.noEquivalent(s.name)
	default:
		d.warn("%s: %s is not a known parameter of %s, and was not imported", s.location, s.name, d.Program)
	}
}

// convertTo sets the key of p to the value of s, unless that is pgherd's default.
func (d *draft) convertTo(p config.Parameter, s setting) {
	t, ok := d.translate(p, s)
	if !ok || fmt.Sprint(t.Value) == fmt.Sprint(config.Defaults().Value(t.Key)) {
		return
	}
	comment := ""
	if s.isDefault {
		comment = s.location
	}
	d.set(t.Key, t.Value, comment)
	d.Origins[t.Key] = s.location
}

// translate returns what s means as the parameter p, and refuses the file if its value is invalid. A reference to an
// environment variable is kept where pgherd can expand it.
func (d *draft) translate(p config.Parameter, s setting) (_ config.Translation, ok bool) {
	switch {
	case !hasVariable(s.value):
	case p.IsList():
		s.value = expandVariables(s.value) // One variable may hold several items.
	case p.IsDuration():
		return config.Translation{Key: p.Key, Value: s.value + strings.TrimPrefix(p.Unit.String(), "1")}, true
	default:
		return config.Translation{Key: p.Key, Value: s.value}, true
	}
	t, err := p.Translate(s.value, d.maxClients)
	if err != nil {
		d.refuse("%s: %v", s.location, err)
	} else if t.Differs {
		d.warn("%s: %s", s.location, t.Note)
	} else if t.Note != "" {
		d.note("%s: %s", s.location, t.Note)
	}
	return t, err == nil
}

// parameterFor returns a parameter for a key that does not declare it. unit applies to a duration without one.
func parameterFor(key, name string, unit time.Duration) config.Parameter {
	return config.Parameter{Declaration: config.DeclarationOf(key), Name: name, Unit: unit}
}

func isZero(text string) bool {
	duration, err := durations.Parse(text, time.Second)
	return err == nil && duration == 0
}

// convertCiphers converts an OpenSSL cipher list if it names individual suites that pgherd knows.
func (d *draft) convertCiphers(key string, s setting) {
	names := strings.FieldsFunc(s.value, func(c rune) bool { return strings.ContainsRune(":, ", c) })
	known := config.TLSSide{Ciphers: names}.CipherSuites()
	if len(names) > 0 && !slices.Contains(known, 0) {
		d.set(key, names, "")
		return
	}
	d.warn("%s: %s was not imported; pgherd allows all secure cipher suites, unless %s lists them individually", s.location, s.name, key)
}

// setListen sets key to the addresses for a port on hosts and in socket directories. The host "*" means
// all addresses.
func (d *draft) setListen(key string, hosts []string, port string, directories []string) {
	all := []string{}
	if slices.Contains(hosts, "*") || (slices.Contains(hosts, "0.0.0.0") && slices.Contains(hosts, "::")) {
		hosts = []string{""}
	}
	for _, host := range hosts {
		all = append(all, net.JoinHostPort(host, port))
	}
	for _, directory := range directories {
		switch {
		case strings.HasPrefix(directory, "@"):
			d.warn("%s: pgherd does not listen on the abstract socket %s", key, directory)
		case port != "0": // A socket is named after its port, so it cannot leave the choice to the kernel.
			all = append(all, d.resolve(directory)+":"+port)
			if directory != "/tmp" {
				d.note("%s: the operating system user of pgherd must be able to create a socket in %s", key, directory)
			}
		}
	}
	if len(all) == 0 {
		all = append(all, net.JoinHostPort("127.0.0.1", port))
		d.warn("%s: the file names no address that pgherd can use, so pgherd listens on %s", key, all[0])
	}
	d.set(key, all, "")
}
