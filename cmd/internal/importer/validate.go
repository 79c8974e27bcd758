package importer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/cmd/internal/check"
	"github.com/pgherd/pgherd/cmd/internal/importer/migration"
)

// invalidResult is the reason why pgherd rejects the result of an import.
type invalidResult struct {
	text string
	// incomplete is true if only a file or an environment variable is missing, which may be present on
	// the host where the original runs.
	incomplete bool
}

func (r *invalidResult) Error() string { return r.text }

func isIncomplete(err error) bool {
	invalid, ok := errors.AsType[*invalidResult](err)
	return ok && invalid.incomplete
}

// validate runs pgherd check on a private, temporary copy of the result's files, and adds its warnings
// to the result's notes.
func validate(ctx context.Context, result *migration.Result) error {
	unset := slices.DeleteFunc(slices.Clone(result.Variables), func(name string) bool { _, ok := os.LookupEnv(name); return ok })
	if len(unset) > 0 {
		return &invalidResult{"the file refers to environment variables that are not set: " + strings.Join(unset, ", "), true}
	}
	dir, err := os.MkdirTemp("", "pgherd-import-")
	if err != nil {
		return fmt.Errorf("could not validate the result: %w", err)
	}
	defer os.RemoveAll(dir)
	if err := writeNewFiles(dir, result.Files, ""); err != nil {
		return fmt.Errorf("could not validate the result: %w", err)
	}
	var output strings.Builder
	if err := check.Run(ctx, filepath.Join(dir, configName), false, &output); err != nil {
		return &invalidResult{locate(err.Error(), dir, result.Origins), errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)}
	}
	for line := range strings.Lines(output.String()) {
		if warning, ok := strings.CutPrefix(strings.TrimSpace(line), "warning: "); ok {
			result.Notes = append(result.Notes, locate(warning, dir, nil))
		}
	}
	return nil
}

// configLocation matches the location and the key at the start of a message about pgherd.yaml.
var configLocation = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(configName) + `:\d+: (\S+): `)

// locate removes the temporary directory dir from messages, and replaces each location in pgherd.yaml
// with the origin of its key, if that is known.
func locate(messages, dir string, origins map[string]string) string {
	messages = strings.ReplaceAll(messages, dir+string(filepath.Separator), "")
	return configLocation.ReplaceAllStringFunc(messages, func(match string) string {
		key := configLocation.FindStringSubmatch(match)[1]
		for parent := key; parent != ""; parent = parent[:max(0, strings.LastIndexAny(parent, ".["))] {
			if origin := origins[parent]; origin != "" {
				return origin + ": " + key + ": "
			}
		}
		return key + ": "
	})
}
