package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// CheckRestartable returns the reason why the server would fail to restart: its configuration has
// become invalid since the last start, or names a missing library, or its environment would be lost. It
// returns nil if it finds no problem.
func (i *Instance) CheckRestartable(ctx context.Context) error {
	if err := i.prepareShutdown(ctx); err != nil {
		return err
	}
	libraries, err := i.readSetting(ctx, "shared_preload_libraries")
	if exit, invalidConfig := errors.AsType[*ExitError](err); invalidConfig {
		return fmt.Errorf("node %d would fail to restart because its configuration is invalid: %s", i.node.ID, exit.Stderr)
	}
	if err != nil {
		return err
	}
	dir, err := i.libraryDirectory()
	if err != nil || dir == "" {
		return err
	}
	for _, name := range listItem.FindAllString(libraries, -1) {
		name = strings.TrimPrefix(strings.Trim(name, ` "`), "$libdir/")
		if name == "" || strings.Contains(name, "/") {
			continue
		}
		exists, err := i.host.Exists(filepath.Join(dir, strings.TrimSuffix(name, ".so")+".so"))
		if err != nil {
			return err
		}
		if exists {
			continue
		}
		// With another search path, the library may be elsewhere.
		if path, err := i.readSetting(ctx, "dynamic_library_path"); err == nil && path == "$libdir" {
			return fmt.Errorf("node %d would fail to restart: shared_preload_libraries lists %s, which is not in %s", i.node.ID, name, dir)
		}
	}
	return nil
}

// listItem matches one item of a list. A comma in double quotes is part of the name.
var listItem = regexp.MustCompile(`(?:"[^"]*"|[^,"])+`)

// RestoreSettings gives a stopped server these values, in the format of pg_settings.setting. It removes the
// parameters from postgresql.auto.conf, and sets there those to which the other files give another value.
func (i *Instance) RestoreSettings(ctx context.Context, values map[string]string) error {
	if err := i.Configure(nil, slices.Collect(maps.Keys(values))...); err != nil {
		return err
	}
	set := maps.Clone(values)
	maps.DeleteFunc(set, func(name, value string) bool {
		now, err := i.readSetting(ctx, name)
		return err == nil && now == value
	})
	return i.Configure(set)
}

var fatalLine = regexp.MustCompile(`(?m)\b(?:FATAL|PANIC): .*$`)

// ServerError returns the server's own message in an error of Start, or else the text of the error.
func ServerError(err error) string {
	if found := fatalLine.FindAllString(err.Error(), -1); len(found) > 0 {
		return strings.Join(strings.Fields(found[len(found)-1]), " ")
	}
	return err.Error()
}

// libraryDirectory finds the server's library directory by looking for PL/pgSQL, which every
// installation has. It returns "" if none of the usual locations has it.
func (i *Instance) libraryDirectory() (string, error) {
	for _, dir := range []string{"lib", "lib/postgresql", "lib64", "lib64/postgresql"} {
		dir = filepath.Join(filepath.Dir(i.bin), dir)
		if exists, err := i.host.Exists(filepath.Join(dir, "plpgsql.so")); err != nil || exists {
			return dir, err
		}
	}
	return "", nil
}
