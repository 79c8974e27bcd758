package host

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"
)

// A failover or a recovery may replace a node's restore_command for a while. The replacement ends in a
// shell comment with the node's own command, so that any pgherd process can undo it later. The comment
// has no command if that was not set with ALTER SYSTEM, because it is then still in its file.

// RestoreCommandMarker begins that comment.
const RestoreCommandMarker = " # pgherd: "

// TemporaryRestoreCommand returns a restore_command that runs command in place of own. own is the value
// in postgresql.auto.conf, or "".
func TemporaryRestoreCommand(command, own string) string {
	if original, temporary := OwnRestoreCommand(own); temporary {
		own = original
	}
	if strings.ContainsAny(own, "\r\n") {
		own = ""
	}
	return command + RestoreCommandMarker + own
}

// OwnRestoreCommand reports whether now is a temporary restore_command, and returns the value that
// belongs in postgresql.auto.conf instead, or "" for none.
func OwnRestoreCommand(now string) (own string, temporary bool) {
	_, own, temporary = strings.Cut(now, RestoreCommandMarker)
	return own, temporary
}

// RestoreCommand returns the node's configured restore_command.
func (i *Instance) RestoreCommand(ctx context.Context) (string, error) {
	return i.readSetting(ctx, "restore_command")
}

// ReplaceRestoreCommand gives a stopped server a temporary restore_command.
func (i *Instance) ReplaceRestoreCommand(ctx context.Context, command string) error {
	text, err := i.host.ReadFile(i.file("postgresql.auto.conf"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return i.wrapError("could not read postgresql.auto.conf", err)
	}
	own := ""
	for line := range bytes.Lines(text) {
		if strings.EqualFold(settingName(line), "restore_command") {
			if own, err = i.RestoreCommand(ctx); err != nil {
				return err
			}
		}
	}
	return i.Configure(map[string]string{"restore_command": TemporaryRestoreCommand(command, own)})
}

// ArchiveHas reports whether a restore_command can fetch the named file on the node's host.
func (i *Instance) ArchiveHas(ctx context.Context, restoreCommand, name string) bool {
	return i.archiveHasIn(ctx, i.node.DataDirectory, restoreCommand, name)
}

// ArchiveHasForCopy is like ArchiveHas for the time when the copy in dir has replaced the data directory, which
// may be missing or damaged now. pgBackRest reads the control file there, wherever it runs.
func (i *Instance) ArchiveHasForCopy(ctx context.Context, dir, restoreCommand, name string) bool {
	dataDirectory := regexp.MustCompile(regexp.QuoteMeta(i.node.DataDirectory) + `([\s/'"]|$)`)
	forCopy := dataDirectory.ReplaceAllString(restoreCommand, strings.ReplaceAll(dir, "$", "$$")+"$1")
	return i.archiveHasIn(ctx, dir, `export PGDATA="$PWD" PGBACKREST_PG1_PATH="$PWD"; `+forCopy, name) ||
		i.ArchiveHas(ctx, restoreCommand, name) // A relative path may lead elsewhere from the copy.
}

func (i *Instance) archiveHasIn(ctx context.Context, dir, restoreCommand, name string) bool {
	// The path is absolute, because pgBackRest accepts a relative one only in the data directory. Other paths in the
	// command may be relative to that directory.
	const script = `dir=$(mktemp -d) || exit; trap 'rm -rf "$dir"' EXIT; cd "$1" || cd "$dir"
sh -c "$(printf %s "$0" | sed "s|@PGHERD_FILE@|$dir/fetched|g")" >/dev/null && test -s "$dir/fetched"`
	command := strings.NewReplacer("%%", "%", "%p", "@PGHERD_FILE@", "%f", name, "%r", strings.Repeat("0", 24)).Replace(restoreCommand)
	return i.runInEnvironment(ctx, "sh", []string{"-c", script, command, dir}) == nil
}
