package main

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestHelpMatchesFlags checks that each command's help lists exactly its flags, and that the examples
// use only those flags.
func TestHelpMatchesFlags(t *testing.T) {
	for _, c := range commands() {
		var out bytes.Buffer
		if err := helpCommand(t.Context(), []string{c.name}, &out); err != nil {
			t.Fatal(err)
		}
		usage, help, _ := strings.Cut(out.String(), "\n")
		real := realFlags(t, c)
		if named := flagsIn(usage); !slices.Equal(named, real) {
			t.Errorf("%s: help lists the flags %q, but the command has %q", c.name, named, real)
		}
		examples := regexp.MustCompile(`(?m)^  pgherd (\S+)(.*)$`).FindAllStringSubmatch(help, -1)
		if len(examples) == 0 {
			t.Errorf("%s: help has no example", c.name)
		}
		for _, e := range examples {
			for _, f := range flagsIn(e[2]) {
				if e[1] != c.name || !slices.Contains(real, f) {
					t.Errorf("%s: the example %q has the flag %s", c.name, e[0], f)
				}
			}
		}
	}
}

// TestHelpAndVersionFlags checks the usual ways to ask for help or the version.
func TestHelpAndVersionFlags(t *testing.T) {
	t.Parallel()
	for word, want := range map[string]string{"--version": "pgherd " + version, "-h": "pgherd serve", "--help": "pgherd serve", "version": "pgherd " + version} {
		var out bytes.Buffer
		if err := dispatch(t.Context(), []string{word}, &out); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %s, %v", word, out.String(), err)
		}
	}
}

// TestEveryWayToAskForHelp checks that all of them succeed with the same text, which explains each flag.
func TestEveryWayToAskForHelp(t *testing.T) {
	t.Parallel()
	output := func(line string) string {
		var out bytes.Buffer
		if err := dispatch(t.Context(), strings.Fields(line), &out); err != nil {
			t.Errorf("pgherd %s: %v", line, err)
		}
		return out.String()
	}
	same := map[string]string{"--help": "help", "help --help": "help", "help help": "help", "fleet recover --help": "help fleet",
		"import pgbouncer.ini --help": "help import", "serve --takeover --help": "help serve"}
	for _, c := range commands() {
		for _, word := range []string{"--help", "-help", "-h"} {
			same[c.name+" "+word] = "help " + c.name
		}
		text := output("help " + c.name)
		for _, name := range realFlags(t, c) {
			if !regexp.MustCompile(`(?m)^  --` + name + `( \S+)?\n +\w`).MatchString(text) {
				t.Errorf("pgherd help %s does not explain --%s:\n%s", c.name, name, text)
			}
		}
	}
	for line, other := range same {
		if got, want := output(line), output(other); got != want || got == "" {
			t.Errorf("pgherd %s prints\n%s\nbut pgherd %s prints\n%s", line, got, other, want)
		}
	}
	if text := output("--help"); !strings.Contains(text, "psql -h 127.0.0.1 -p 9999 -d pgpool") {
		t.Errorf("pgherd --help does not say how to reach the console:\n%s", text)
	}
}

func TestInvalidCommandLines(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"serve --nothing", "serve extra", "role extra", "role --nothing", "import --nothing", "fleet", "help nothing"} {
		var out bytes.Buffer
		if err := dispatch(t.Context(), strings.Fields(line), &out); !errors.Is(err, errUsage) || out.Len() > 0 {
			t.Errorf("pgherd %s: got %v and the output %q, want only a usage error", line, err, out.String())
		}
	}
}

func flagsIn(text string) []string {
	var all []string
	for _, m := range regexp.MustCompile(`--([a-z-]+)`).FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	slices.Sort(all)
	return all
}

// realFlags returns the sorted names of the flags in the command's flag set.
func realFlags(t *testing.T, c command) (all []string) {
	err := c.runWith(t.Context(), []string{"-h"}, io.Discard)
	request, ok := errors.AsType[helpRequest](err)
	if !ok {
		t.Fatalf("%s -h: got %v, want a request for help", c.name, err)
	}
	request.flags.VisitAll(func(f *flag.Flag) { all = append(all, f.Name) })
	return all
}
