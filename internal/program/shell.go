package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// shell is a variable so that tests can take it away.
var shell = "/bin/sh"

// Command returns the command for a line from the configuration. env has further variables, as NAME=value.
// The shell runs the line. A host without one, such as the container image, runs a plain command directly.
func Command(ctx context.Context, line string, env ...string) (*exec.Cmd, error) {
	env = append(os.Environ(), env...)
	words := []string{shell, "-c", line}
	if _, err := os.Stat(shell); err != nil {
		if words, err = splitWords(line, env); err != nil {
			return nil, fmt.Errorf("the command needs a shell for %w, but %s does not exist", err, shell)
		}
		if _, err := exec.LookPath(words[0]); err != nil {
			return nil, fmt.Errorf("the command does not begin with an executable program, and the shell %s does not exist", shell)
		}
	}
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = env
	return cmd, nil
}

var (
	variable   = regexp.MustCompile(`^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})`)
	assignment = regexp.MustCompile(`^[A-Za-z_]\w*=`)
)

// splitWords splits a plain command: words with quotes, backslashes and variables. The value of a variable
// stays within its word. The error names what only a shell can do, and never quotes the line.
func splitWords(line string, env []string) (words []string, err error) {
	line = strings.TrimSpace(line)
	if assignment.MatchString(line) {
		return nil, errors.New("its assignment")
	}
	var word strings.Builder
	var quote byte // quote is the open quotation mark, or 0.
	quoted := false
	endWord := func() {
		if quoted || word.Len() > 0 {
			words = append(words, word.String())
		}
		word.Reset()
		quoted = false
	}
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case quote != 0 && c == quote:
			quote = 0
		case quote == '\'':
			word.WriteByte(c)
		case c == '\\' && i+1 < len(line) && (quote == 0 || strings.IndexByte("$`\"\\\n", line[i+1]) >= 0):
			i++
			if line[i] != '\n' {
				word.WriteByte(line[i])
			}
		case c == '$' && variable.MatchString(line[i:]):
			m := variable.FindStringSubmatch(line[i:])
			word.WriteString(valueOf(m[1]+m[2], env))
			i += len(m[0]) - 1
		case needsShell(c, quote != 0, !quoted && word.Len() == 0):
			return nil, fmt.Errorf("its %q", c)
		case quote != 0:
			word.WriteByte(c)
		case c == '\'' || c == '"':
			quote, quoted = c, true
		case c == ' ' || c == '\t':
			endWord()
		default:
			word.WriteByte(c)
		}
	}
	endWord()
	if quote != 0 || len(words) == 0 {
		return nil, errors.New("its incomplete text")
	}
	return words, nil
}

// needsShell reports whether a character outside single quotes has a meaning that splitWords lacks.
func needsShell(c byte, inQuotes, startsWord bool) bool {
	special := "$`"
	if !inQuotes {
		special += "|&;<>()*?[\n"
	}
	if startsWord {
		special += "#~"
	}
	return strings.IndexByte(special, c) >= 0
}

func valueOf(name string, env []string) string {
	for _, entry := range slices.Backward(env) {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}
