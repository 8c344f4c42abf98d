package filemap

import (
	"cmp"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
)

// site is the syntactic context of a placeholder in a shell script. It decides how a value must be
// written there so that the shell reads it as text.
type site struct {
	quote     byte // the open quotation mark, or 0
	wordStart bool
	dollar    bool // follows a $, so the braces are shell syntax and not a placeholder
	afterName bool // follows $name, which a value must not extend
	// indirect means that the script has syntax in which shells differ, such as command
	// substitution. Values are then passed in variables, which the shell never parses as code.
	indirect bool
	// opaque means that no quoting is reliable: in a here-document, in arithmetic, after a
	// backslash, or in a script that cannot be parsed.
	opaque bool
	inner  *site // the context in a nested shell, as in ssh host "cat {}"
}

var (
	variableAtEnd = regexp.MustCompile(`\$\w+$`)
	plainValue    = regexp.MustCompile(`^[-_.+/a-zA-Z0-9]+$`)
	doubleQuoted  = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
)

// mark stands for a placeholder while its script is parsed. It cannot extend a variable's name.
const mark = "%fanfold-placeholder%"

// siteOf returns the context of the only mark in a script.
func siteOf(script string) site {
	before, after, found := strings.Cut(script, mark)
	file := shellanalysis.Parse(script)
	s := site{opaque: true}
	if file != nil && found && !strings.Contains(after, mark) {
		s = siteAt(file, uint(len(before)))
	}
	if s.quote != '\'' {
		s.opaque = s.opaque || endsInEscape(before)
		s.afterName = variableAtEnd.MatchString(before)
		rest, dollar := strings.CutSuffix(before, "$")
		s.dollar = dollar && !endsInEscape(rest)
	}
	return s
}

func endsInEscape(text string) bool { return (len(text)-len(strings.TrimRight(text, `\`)))%2 == 1 }

// siteAt returns the context of the mark at an offset. It visits the nodes around the mark from
// the outside in, so a command substitution cancels the quotes and arithmetic around it.
func siteAt(file *syntax.File, offset uint) (s site) {
	around := func(n syntax.Node) bool { return n.Pos().Offset() <= offset && offset < n.End().Offset() }
	var word *syntax.Word       // the argument, value or file name that has the mark
	var previous []*syntax.Word // of the same command
	arithmetic := false
	for node := range syntax.Preorder(file) {
		s.indirect = s.indirect || (node.Pos().Offset() <= offset && differsAmongShells(node))
		if r, ok := node.(*syntax.Redirect); ok && r.Hdoc != nil && around(r.Hdoc) {
			s.opaque = true
		}
		if !around(node) {
			continue
		}
		switch n := node.(type) {
		case *syntax.CmdSubst, *syntax.ProcSubst:
			s.quote, arithmetic = 0, false
			word, previous = nil, nil
		case *syntax.ArithmExp, *syntax.ArithmCmd, *syntax.LetClause, *syntax.CStyleLoop:
			arithmetic = true
		case *syntax.SglQuoted:
			s.quote = '\''
		case *syntax.DblQuoted:
			s.quote = '"'
		case *syntax.CallExpr:
			previous = n.Args[:max(0, slices.IndexFunc(n.Args, func(arg *syntax.Word) bool { return around(arg) }))]
		case *syntax.Word:
			word = cmp.Or(word, n)
		}
	}
	s.opaque = s.opaque || arithmetic
	if word == nil { // in a comment
		s.indirect = true
		return s
	}
	var words []string
	for _, w := range previous {
		words = append(words, unquoted(w))
	}
	text := unquoted(word)
	s.wordStart = strings.HasPrefix(text, mark)
	isScript := shellanalysis.IsScript(words) && (s.quote != 0 || !s.wordStart)
	if isScript || (s.quote != 0 && slices.ContainsFunc(words, reparses)) {
		s.inner = new(siteOf(text))
		s.wordStart = s.inner.wordStart
	}
	return s
}

// differsAmongShells reports whether a shell may read the quotes in or after a node in another way
// than the parser does.
func differsAmongShells(node syntax.Node) bool {
	switch n := node.(type) {
	case *syntax.CmdSubst, *syntax.ProcSubst, *syntax.ArithmExp, *syntax.ArithmCmd:
		return true
	case *syntax.ParamExp:
		return !n.Short
	case *syntax.SglQuoted:
		return n.Dollar
	}
	return false
}

// unquoted returns the text of a word as a program receives it, with an x for each expansion.
func unquoted(word *syntax.Word) string {
	config := &expand.Config{
		Env: expand.FuncEnviron(func(name string) string {
			if name == "IFS" {
				return " "
			}
			return "x"
		}),
		CmdSubst:  func(to io.Writer, _ *syntax.CmdSubst) error { _, err := io.WriteString(to, "x"); return err },
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return "x", nil },
	}
	for field := range expand.FieldsSeq(config, word) {
		return field // the others are the alternatives of braces
	}
	return ""
}

// reparses reports whether a command passes its arguments to a shell.
func reparses(command string) bool {
	return slices.Contains([]string{"ssh", "eval", "su"}, filepath.Base(command))
}

// write returns the text that makes the shell read value at this site. bind stores a value in a
// shell variable and returns its name; it is nil in nested shells. ok is false if there is no safe
// way to write the value.
func (s *site) write(value string, bind func(string) string) (text string, ok bool) {
	if s.inner != nil {
		value, ok = s.inner.write(value, nil)
		if !ok {
			return "", false
		}
	}
	if s.afterName && !s.opaque {
		text = `""`
	}
	switch {
	case plainValue.MatchString(value):
		return text + value, true
	case s.opaque, s.indirect && bind == nil:
		return "", false
	case s.indirect:
		around := map[byte][2]string{0: {`"`, `"`}, '\'': {`'"`, `"'`}}[s.quote]
		return around[0] + "${" + bind(value) + "}" + around[1], true
	case s.quote == '"':
		return text + doubleQuoted.Replace(value), true
	case s.quote == '\'':
		return strings.ReplaceAll(value, "'", `'"'"'`), true
	}
	return shellQuote(value), true
}

// shellQuote returns s as one shell word.
func shellQuote(s string) string {
	if plainValue.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'"'"'`) + "'"
}

// shellJoin returns a command line that runs args.
func shellJoin(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = shellQuote(arg)
	}
	return strings.Join(words, " ")
}
