package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"

	"gopkg.in/yaml.v3"

	"github.com/pgherd/pgherd/internal/dns"
	"github.com/pgherd/pgherd/internal/text"
)

// Load reads the configuration file at path, fills in defaults and validates the result. Errors in the
// file are joined, and each is an *Error.
func Load(path string) (*Config, error) {
	c, _, err := LoadWithWarnings(path)
	return c, err
}

// LoadMember is like Load, for a fleet member that serves no clients, such as a witness. It uses only
// state_dir, fleet and log, and also wal, monitor and tls if the member has a WAL store. All other keys
// are optional.
func LoadMember(path string) (*Config, error) {
	c, _, err := loadFile(path, (*report).parseMember)
	return c, err
}

// LoadWithWarnings is like Load, but also returns warnings about values that are valid but probably
// unintended.
func LoadWithWarnings(path string) (c *Config, warnings []*Error, err error) {
	return loadFile(path, (*report).parse)
}

// LoadPartly is like Load, for a diagnosis outside the service's environment. It fails only if the file cannot be read as
// YAML. invalid lists the keys that have errors, such as a variable that is not set. The result is not validated,
// lacks the further clusters, and must not be used to serve clients.
func LoadPartly(path string) (c *Config, invalid []string, err error) {
	c, _, err = loadFile(path, func(r *report, data []byte, env environment) (*Config, error) {
		c, _, err := r.decode(data, env)
		if err != nil {
			return nil, err
		}
		resolver{r, env}.resolveConfig(c)
		for _, e := range r.errs {
			invalid = append(invalid, e.Key)
		}
		return c, nil
	})
	return c, invalid, err
}

func loadFile(path string, parse func(*report, []byte, environment) (*Config, error)) (c *Config, warnings []*Error, err error) {
	data, err := text.Read(path)
	if err != nil {
		return nil, nil, fmt.Errorf("could not read the configuration file: %w", err)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, nil, fmt.Errorf("could not determine the directory of %s: %w", path, err)
	}
	r := &report{file: path}
	c, err = parse(r, data, environment{dir, os.LookupEnv, os.ReadFile, dns.IsOwnHost})
	return c, r.warnings, err
}

// environment provides the files and environment variables to which a configuration file may refer.
type environment struct {
	dir       string // dir is the absolute directory against which relative paths are resolved.
	lookupEnv func(name string) (string, bool)
	readFile  func(path string) ([]byte, error)
	isOwnHost func(host string) bool
}

// parse decodes, resolves and validates the contents of a configuration file.
func (r *report) parse(data []byte, env environment) (*Config, error) {
	c, clusters, err := r.decode(data, env)
	if err != nil {
		return nil, err
	}
	resolver{r, env}.resolveConfig(c)
	validator{r}.checkConfig(c)
	if len(r.errs) == 0 && clusters != nil {
		r.parseClusters(c, clusters, env)
	}
	if len(r.errs) == 0 {
		validator{r}.checkClusterUse(c)
	}
	if err := r.err(); err != nil {
		return nil, err
	}
	r.warnSmallSessionPools(c)
	return c, nil
}

// parseMember is like parse, but resolves and validates only the keys that LoadMember uses.
func (r *report) parseMember(data []byte, env environment) (*Config, error) {
	c, _, err := r.decode(data, env)
	if err != nil {
		return nil, err
	}
	resolver{r, env}.resolveMember(c)
	v := validator{r}
	v.checkNotEmpty("state_dir", c.StateDir)
	if len(c.Fleet.Members) == 0 {
		v.checkRequired("fleet.name", c.Fleet.Name, "the name of this fleet member")
	}
	v.checkFleet(c.Fleet)
	if c.WAL.Dir != "" {
		resolver{r, env}.resolveWALStore(c)
		v.checkWAL(c.WAL, true)
		v.checkMonitor(c.Monitor)
		v.checkTLS(c)
	}
	return c, r.err()
}

// decode parses data into a Config on top of the defaults, without resolving or validating the values.
// It leaves the further clusters to parseClusters.
func (r *report) decode(data []byte, env environment) (c *Config, clusters *yaml.Node, err error) {
	r.lines = make(map[string]int)
	root, ok := r.parseYAML(data)
	if !ok {
		return nil, nil, r.err()
	}
	nestDottedKeys(root, reflect.TypeFor[Config]())
	c, clusters = new(Config), cutClusters(root)
	c.setDefaults()
	decoder{r, env.lookupEnv}.decodeValue(root, reflect.ValueOf(c).Elem(), "")
	if len(r.errs) > 0 && r.blamePastedSpace(data) {
		return nil, nil, r.err()
	}
	return c, clusters, nil
}
