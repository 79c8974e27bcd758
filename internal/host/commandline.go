package host

import (
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A server may get settings, and the location of its configuration, from its command line. Debian's
// packages pass "-c config_file=...", and others point -D at a directory that holds only configuration.
// postmaster.opts records the command line of the last start, and the next start repeats it, as pg_ctl
// restart does.

// startOptions returns the options of the server's last start without the data directory, or the
// options that Debian would use for its first start. It returns nil if they are unknown.
func (i *Instance) startOptions() []string {
	options, _ := i.readStartOptions()
	return options
}

func (i *Instance) readStartOptions() ([]string, error) {
	line, err := i.host.ReadFile(i.file("postmaster.opts"))
	if slices.Contains(parseOptions(string(line)), "-b") { // pg_upgrade was the last to start the server.
		line, err = i.host.ReadFile(i.file(savedOptionsFile))
	}
	if errors.Is(err, fs.ErrNotExist) || (err == nil && isBlank(line)) { // PostgreSQL does not flush the file.
		return i.debianOptions(), nil
	}
	if err != nil {
		return nil, err
	}
	dir, options := cutDirectory(parseOptions(string(line)))
	if !i.isConfigOnlyDir(dir) {
		return options, nil
	}
	return append([]string{"-D", dir}, options...), nil
}

var dataDirectorySetting = regexp.MustCompile(`(?m)^\s*data_directory\s*=?\s*'([^'\n]+)'`)

// debianOptions returns the options that select the configuration which pg_createcluster created for
// the data directory.
func (i *Instance) debianOptions() []string {
	versions, _ := i.host.ReadDir(debianConfigRoot) // The directory exists only on Debian.
	for _, v := range versions {
		clusters, _ := i.host.ReadDir(filepath.Join(debianConfigRoot, v.Name()))
		for _, c := range clusters {
			path := filepath.Join(debianConfigRoot, v.Name(), c.Name(), "postgresql.conf")
			text, _ := i.host.ReadFile(path)
			if m := dataDirectorySetting.FindSubmatch(text); m != nil && filepath.Clean(string(m[1])) == i.node.DataDirectory {
				return []string{"-c", "config_file=" + path}
			}
		}
	}
	return nil
}

// ConfigFile returns the path of the server's postgresql.conf, or "" if the file is in the data
// directory.
func (i *Instance) ConfigFile() string { return configFile(i.startOptions()) }

// isConfigOnlyDir reports whether dir holds a configuration but no data. Comparing paths would not
// work, because the data directory may have had another name at the last start.
func (i *Instance) isConfigOnlyDir(dir string) bool {
	if !filepath.IsAbs(dir) {
		return false
	}
	conf, err := i.host.Exists(filepath.Join(dir, "postgresql.conf"))
	if err != nil || !conf {
		return false
	}
	data, err := i.host.Exists(filepath.Join(dir, "PG_VERSION"))
	return err == nil && !data
}

// parseOptions returns the arguments in a line of postmaster.opts. The line has the program and then
// each argument, unescaped, in double quotes.
func parseOptions(line string) []string {
	_, arguments, ok := strings.Cut(strings.TrimRight(line, "\n"), ` "`)
	if !ok {
		return nil
	}
	return strings.Split(strings.TrimSuffix(arguments, `"`), `" "`)
}

// cutDirectory removes all -D options and returns the value of the last one.
func cutDirectory(options []string) (dir string, rest []string) {
	for n := 0; n < len(options); n++ {
		switch value, ok := strings.CutPrefix(options[n], "-D"); {
		case ok && value != "":
			dir = value
		case ok && n+1 < len(options):
			n++
			dir = options[n]
		default:
			rest = append(rest, options[n])
		}
	}
	return dir, rest
}

// configFile returns the path of postgresql.conf according to the start options, or "" if the file is
// in the data directory.
func configFile(options []string) (path string) {
	if dir, _ := cutDirectory(options); dir != "" {
		path = filepath.Join(dir, "postgresql.conf")
	}
	for _, o := range options {
		name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(o, "--"), "-c"), "=")
		if strings.ReplaceAll(name, "-", "_") == "config_file" {
			path = value
		}
	}
	return path
}

// shortOptions maps short options of postgres to the parameters that they set.
var shortOptions = map[string]string{"-N": "max_connections", "-p": "port"}

// withoutSettings returns options without those that set one of the parameters.
func withoutSettings(options, parameters []string) (rest []string) {
	drops := func(setting string) bool {
		name, _, _ := strings.Cut(setting, "=")
		return slices.Contains(parameters, strings.ToLower(strings.ReplaceAll(name, "-", "_")))
	}
	for n := 0; n < len(options); n++ {
		o := options[n]
		long, isLong := strings.CutPrefix(o, "--")
		short := o[:min(2, len(o))]
		switch valueAttached := len(o) > 2; {
		case isLong && drops(long), short == "-c" && valueAttached && drops(o[2:]), valueAttached && drops(shortOptions[short]):
		case n+1 < len(options) && ((o == "-c" && drops(options[n+1])) || drops(shortOptions[o])):
			n++
		default:
			rest = append(rest, o)
		}
	}
	return rest
}

// dropOptions removes these parameters from postmaster.opts, so that the next start does not set them.
func (i *Instance) dropOptions(parameters []string) error {
	line, err := i.host.ReadFile(i.file("postmaster.opts"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return i.wrapError("could not read postmaster.opts", err)
	}
	options := parseOptions(string(line))
	rest := withoutSettings(options, parameters)
	if len(rest) == len(options) {
		return nil
	}
	text, _, _ := strings.Cut(string(line), ` "`)
	for _, o := range rest {
		text += ` "` + o + `"`
	}
	if err := i.host.WriteFile(i.file("postmaster.opts"), []byte(text+"\n"), ServerFileMode); err != nil {
		return i.wrapError("could not write postmaster.opts", err)
	}
	return nil
}

// quoteWords joins words into a shell command line and quotes each of them.
func quoteWords(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = quoteWord(w)
	}
	return strings.Join(quoted, " ")
}
