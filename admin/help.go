package admin

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// helpWidth is the length of HELP's longest line. psql's table is two columns wider.
const helpWidth = 77

// maxDetailedCommands is the number of commands up to which HELP shows each with its example.
const maxDetailedCommands = 4

// help returns the HELP command, which describes the commands of t and itself in lines of text.
func help(t commandTable) command {
	h := command{
		words: []string{"HELP"},
		usage: "[command | view | ALL]",
		help: "list all commands by topic, or describe those that begin with the given words; psql intercepts a bare HELP at its prompt, " +
			"so use HELP ALL there",
		privilege: privilegeNone,
		columns:   textColumns("help"),
	}
	listed := append(t[:len(t):len(t)], h)
	h.parse = func(a *args) (runFunc, error) {
		if a.peek().kind == tokenEnd || a.try("ALL") {
			return showLines(listed.overview()), a.end()
		}
		chosen, err := listed.filterByArgs(a)
		return showLines(chosen.describe()), err
	}
	return h
}

func showLines(lines []string) runFunc {
	return func(context.Context, func(string)) (rows [][]any, _ error) {
		for _, line := range lines {
			rows = append(rows, []any{line})
		}
		return rows, nil
	}
}

// showHelp returns SHOW HELP, which lists the commands as a table, as PgBouncer's command does.
func showHelp(t commandTable) command {
	listed := append(t[:len(t):len(t)], help(t))
	return command{
		words:     []string{"SHOW", "HELP"},
		privilege: privilegeNone,
		columns:   textColumns("command", "allowed_to", "description"),
		parse: noArgs(func(context.Context, func(string)) (rows [][]any, _ error) {
			for _, c := range listed {
				rows = append(rows, []any{c.syntax(), c.privilege.String(), c.help})
			}
			return rows, nil
		}),
	}
}

func (c *command) syntax() string { return strings.TrimSpace(c.name() + " " + c.usage) }

// filterByArgs returns the commands that begin with the remaining words of a, or the view that they name.
func (t commandTable) filterByArgs(a *args) (commandTable, error) {
	matches := t
	if len(t.matching(0, a.peek())) == 0 {
		view := slices.IndexFunc(t, func(c command) bool { return c.details != nil && a.peek().is(c.words[1]) })
		if view >= 0 {
			a.next()
			return t[view : view+1], a.end()
		}
	}
	for depth := 0; a.peek().kind != tokenEnd; depth++ {
		next := matches.matching(depth, a.peek())
		if len(next) == 0 {
			a.expected = append(matches.wordsAt(depth), "end of command")
			return nil, a.fail()
		}
		matches = next
		a.next()
	}
	return matches, nil
}

// overview returns the names of the commands, grouped by topic.
func (t commandTable) overview() (lines []string) {
	lines = []string{"SHOW POOL_OVERVIEW shows the nodes, and CHECK what is wrong with them."}
	names := map[string][]string{}
	for _, c := range t {
		topic, name := c.topic()
		names[topic] = append(names[topic], name)
	}
	for _, topic := range helpTopics() {
		if list := names[topic]; len(list) > 0 {
			for i := range list[:len(list)-1] {
				list[i] += ","
			}
			lines = append(append(lines, topic), wrap(list, "  ", "  ")...)
		}
	}
	return append(lines, "HELP PROMOTE describes a command, HELP POOL_LOAD a view, HELP SHOW all views.")
}

// describe returns the syntax and the description of each command. If there are only a few, it adds who may
// run them and an example.
func (t commandTable) describe() (lines []string) {
	for _, c := range t {
		lines = slices.Concat(lines, wrap(strings.Fields(c.syntax()), "", "    "), wrap(strings.Fields(c.help), "  ", "  "))
		if len(t) <= maxDetailedCommands {
			lines = slices.Concat(lines, []string{"  Allowed to: " + c.privilege.String()}, wrap(strings.Fields(c.example()), "  Example: ", "    "))
			if c.details != nil {
				lines = append(lines, c.details()...)
			}
		}
	}
	return lines
}

// describe returns the notes and the columns of the view.
func (v view) describe() (lines []string) {
	if v.notes != "" {
		lines = wrap(strings.Fields(withoutMarkdown(v.notes)), "  ", "  ")
	}
	lines = append(lines, "Columns")
	for _, c := range v.columns {
		words := strings.Fields(c.Name + " (" + c.Type.String() + "): " + withoutMarkdown(c.Help))
		lines = append(lines, wrap(words, "  ", "      ")...)
	}
	return lines
}

var markdown = regexp.MustCompile("`|" + `\*\*|\[([^]]*)\]\([^)]*\)`)

// withoutMarkdown removes the marks of code and emphasis, and the targets of links.
func withoutMarkdown(text string) string { return markdown.ReplaceAllString(text, "$1") }

// wrap joins words into lines of at most helpWidth characters. The first line starts with first, and the
// others with indent.
func wrap(words []string, first, indent string) (lines []string) {
	line := first
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word) <= helpWidth:
			line += " " + word
		default:
			lines, line = append(lines, line), indent+word
		}
	}
	return append(lines, line)
}
