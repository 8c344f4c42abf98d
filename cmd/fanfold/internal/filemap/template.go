package filemap

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
)

// template is a command with placeholders: those of GNU parallel, {in} and {out}.
type template struct {
	args    []string // including the implicit {}
	shell   bool     // args is one line for sh
	columns int      // {1} to {columns} are placeholders
	parsed  []argument
}

type argument struct {
	placeholders []placeholder
	tail         string // text after the last placeholder
}

type placeholder struct {
	before string // text since the previous placeholder
	name   string // "", ".", "/", "//" and "/." are parts of the input; the others are "#", "%" and "out"
	column int    // 1 is the first column, -1 the last, and 0 means all
	site   *site  // nil outside shell scripts
}

func (p placeholder) isInput() bool { return p.name != "#" && p.name != "%" && p.name != "out" }

// binding holds the values of the placeholders for one attempt.
type binding struct {
	values       []string
	out          string
	number, slot int
	env          []string // additional variables on a remote worker
}

var placeholderSyntax = regexp.MustCompile(`\{(?:(in|out|#|%)|(-?[1-9][0-9]*)?(|\.|/|//|/\.))\}`)

// newTemplate parses a command. A single argument that contains whitespace is a shell line. A
// command without a placeholder for the input gets the input as its last argument.
func newTemplate(args []string, columns int) template {
	t := parseTemplate(args, len(args) == 1 && shellanalysis.IsLine(args[0]), columns)
	switch {
	case t.has(placeholder.isInput):
		return t
	case t.shell:
		return parseTemplate([]string{args[0] + " {}"}, true, columns)
	}
	return parseTemplate(append(slices.Clone(args), "{}"), false, columns)
}

func parseTemplate(args []string, line bool, columns int) template {
	t := template{args: args, shell: line, columns: columns}
	for i, arg := range args {
		// In `sh -c {}` the input is meant to be the script.
		script := line || (shellanalysis.IsScript(args[:i]) && placeholderSyntax.FindString(arg) != arg)
		t.parsed = append(t.parsed, parseArgument(arg, script, columns))
	}
	return t
}

func parseArgument(text string, script bool, columns int) (a argument) {
	end := 0
	masked := func(text string) string { return placeholderSyntax.ReplaceAllString(text, "x") }
	for _, at := range placeholderSyntax.FindAllStringIndex(text, -1) {
		m := placeholderSyntax.FindStringSubmatch(text[at[0]:at[1]])
		p := placeholder{before: text[end:at[0]], name: strings.TrimPrefix(m[1], "in") + m[3]}
		p.column, _ = strconv.Atoi(m[2])
		if p.column > columns || p.column < -columns {
			continue
		}
		if script {
			s := siteOf(masked(text[:at[0]]) + mark + masked(text[at[1]:]))
			if s.dollar {
				continue
			}
			p.site = &s
		}
		a.placeholders = append(a.placeholders, p)
		end = at[1]
	}
	a.tail = text[end:]
	return a
}

func (t template) has(match func(placeholder) bool) bool {
	return slices.ContainsFunc(t.parsed, func(a argument) bool { return slices.ContainsFunc(a.placeholders, match) })
}

// writesOut reports whether the command writes its output file itself.
func (t template) writesOut() bool {
	return t.has(func(p placeholder) bool { return p.name == "out" })
}

// fill returns the command for one attempt.
func (t template) fill(b binding) (args []string, err error) {
	if t.shell {
		args = []string{"sh", "-c"}
	}
	for _, a := range t.parsed {
		if len(a.placeholders) == 0 || a.placeholders[0].site == nil {
			args = append(args, a.words(b)...)
			continue
		}
		script, err := a.script(b)
		if err != nil {
			return nil, err
		}
		args = append(args, script)
	}
	return args, nil
}

// words expands an argument that no shell parses. A placeholder with several values splits it into
// several arguments.
func (a argument) words(b binding) []string {
	words := []string{""}
	for _, p := range a.placeholders {
		words[len(words)-1] += p.before
		values := p.values(b, words[len(words)-1] == "")
		words[len(words)-1] += values[0]
		words = append(words, values[1:]...)
	}
	words[len(words)-1] += a.tail
	return words
}

// script expands an argument that a shell parses, and quotes the values.
func (a argument) script(b binding) (string, error) {
	var variables, script strings.Builder
	count := 0
	bind := func(value string) string {
		count++
		fmt.Fprintf(&variables, "fanfold_%d=%s; ", count, shellQuote(value))
		return fmt.Sprintf("fanfold_%d", count)
	}
	for n, p := range a.placeholders {
		script.WriteString(p.before)
		for i, value := range p.values(b, p.site.wordStart) {
			text, ok := p.site.write(value, bind)
			if !ok {
				return "", fmt.Errorf("%q cannot be quoted safely at this point of the command: "+
					"assign the placeholder to a variable first, as in f={}; ... \"$f\"", value)
			}
			if i > 0 {
				script.WriteByte(' ')
			}
			script.WriteString(text)
		}
		after := a.tail
		if n+1 < len(a.placeholders) {
			after = a.placeholders[n+1].before
		}
		if p.site.quote == 0 && !p.site.opaque && strings.IndexAny(after, "<>") == 0 {
			script.WriteString(`""`) // otherwise `echo {}>file` would treat the input 2 as a file descriptor
		}
	}
	return variables.String() + script.String() + a.tail, nil
}

// values returns the placeholder's values, of which there is at least one. wordStart is true if the
// first one starts an argument.
func (p placeholder) values(b binding, wordStart bool) []string {
	switch p.name {
	case "#":
		return []string{strconv.Itoa(b.number)}
	case "%":
		return []string{strconv.Itoa(b.slot)}
	case "out":
		return []string{notOption(b.out)}
	}
	inputs := b.values
	if p.column != 0 {
		i := p.column - 1
		if p.column < 0 {
			i = len(inputs) + p.column
		}
		if i < 0 || i >= len(inputs) {
			return []string{""} // the row has no such column
		}
		inputs = inputs[i : i+1]
	}
	values := make([]string, len(inputs))
	for i, in := range inputs {
		values[i] = pathPart(in, p.name)
		// A base name in the middle of a word, as in out/{/}, cannot be taken for an option.
		if strings.HasPrefix(values[i], "-") && (wordStart || i > 0 || p.name == "" || p.name == ".") {
			if _, err := os.Lstat(in); err == nil {
				values[i] = notOption(values[i])
			}
		}
	}
	return values
}

func pathPart(path, part string) string {
	if path == "" && part != "//" {
		return ""
	}
	switch part {
	case ".":
		return strings.TrimSuffix(path, filepath.Ext(path))
	case "/":
		return filepath.Base(path)
	case "//":
		return dirname(path)
	case "/.":
		return strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	}
	return path
}

// dirname is filepath.Dir without its cleaning, which breaks URLs and paths through symbolic links.
func dirname(path string) string {
	isSeparator := func(r rune) bool { return r == '/' || r == filepath.Separator }
	trimmed := strings.TrimRightFunc(path, isSeparator)
	if trimmed == "" {
		return filepath.Dir(path)
	}
	dir, _ := filepath.Split(trimmed)
	trimmed = strings.TrimRightFunc(dir, isSeparator)
	if trimmed == filepath.VolumeName(dir) {
		return filepath.Dir(dir) // the root or the working directory
	}
	return trimmed
}

// notOption prefixes "./" to a path that starts with "-", so that it is not parsed as an option.
func notOption(path string) string {
	if strings.HasPrefix(path, "-") {
		return "." + string(filepath.Separator) + path
	}
	return path
}
