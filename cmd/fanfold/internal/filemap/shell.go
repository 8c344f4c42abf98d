package filemap

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
)

// site is the syntactic context of a placeholder in a shell script. It decides how a value must be
// written there so that the shell reads it as text.
type site struct {
	quote     byte // the open quotation mark, or 0
	wordStart bool
	dollar    bool // follows a $, so the braces are shell syntax and not a placeholder
	afterName bool // follows $name, which a value must not extend
	// indirect means that the script has syntax that we only approximate, such as command
	// substitution. Values are then passed in variables, which the shell never parses as code.
	indirect bool
	// opaque means that no quoting is reliable: in a here-document, in arithmetic or after a
	// backslash.
	opaque bool
	inner  *site // the context in a nested shell, as in ssh host "cat {}"
}

// frame is one level of parentheses or command substitution.
type frame struct {
	closer     byte
	quote      byte
	arithmetic bool
	words      []string // of the current simple command, without quotation marks
	word       []byte
}

func (f *frame) endWord() {
	if len(f.word) > 0 {
		f.words, f.word = append(f.words, string(f.word)), nil
	}
}

var (
	variableAtEnd = regexp.MustCompile(`\$\w+$`)
	plainValue    = regexp.MustCompile(`^[-_.+/a-zA-Z0-9]+$`)
	doubleQuoted  = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
)

// siteAfter returns the context of a placeholder, given the text of the script that precedes it.
func siteAfter(script string) site {
	var s site
	frames := []*frame{{}}
	heredoc := false
	for i := 0; i < len(script); i++ {
		f := frames[len(frames)-1]
		c, rest := script[i], script[i+1:]
		switch {
		case f.quote == '\'' && c != '\'':
			f.word = append(f.word, c)
		case c == '\\' && rest == "":
			s.opaque = true
		case c == '\\':
			i++
			if f.quote == '"' && !strings.Contains("\\\"$`", rest[:1]) {
				f.word = append(f.word, c)
			}
			f.word = append(f.word, rest[0])
		case c == f.quote:
			f.quote = 0
		case f.quote == 0 && (c == '\'' || c == '"'):
			f.quote = c
		case f.quote == 0 && len(frames) > 1 && c == f.closer:
			frames = frames[:len(frames)-1]
		case c == '`':
			s.indirect, f.word = true, append(f.word, 'x')
			frames = append(frames, &frame{closer: c})
		case c == '$' && strings.HasPrefix(rest, "("), c == '(' && f.quote == 0:
			if c == '$' {
				i++
				rest = rest[1:]
				f.word = append(f.word, 'x')
			}
			s.indirect = true
			frames = append(frames, &frame{closer: ')', arithmetic: (f.arithmetic && c == '(') || strings.HasPrefix(rest, "(")})
		case c == '$':
			s.dollar, f.word = rest == "", append(f.word, c)
			s.indirect = s.indirect || (rest != "" && strings.Contains("{['", rest[:1]))
		case f.quote != 0:
			f.word = append(f.word, c)
		case c == '#' && len(f.word) == 0 && (i == 0 || !strings.Contains(`'"`, script[i-1:i])):
			comment, _, _ := strings.Cut(rest, "\n")
			s.indirect, i = true, i+len(comment)
		case c == '<' && strings.HasPrefix(rest, "<<"): // a here-string is an ordinary word
			f.endWord()
			i += 2
		case c == ' ', c == '\t', c == '<', c == '>':
			f.endWord()
			heredoc = heredoc || (c == '<' && strings.HasPrefix(rest, "<") && !f.arithmetic)
		case c == ';', c == '|', c == '&', c == '\n':
			f.words, f.word = nil, nil
			s.opaque = s.opaque || (heredoc && c == '\n')
		default:
			f.word = append(f.word, c)
		}
	}
	f := frames[len(frames)-1]
	s.quote = f.quote
	s.wordStart = len(f.word) == 0
	s.opaque = s.opaque || f.arithmetic
	s.afterName = f.quote != '\'' && variableAtEnd.MatchString(script)
	if (shellanalysis.IsScript(f.words) && !(s.wordStart && f.quote == 0)) || (f.quote != 0 && slices.ContainsFunc(f.words, reparses)) {
		inner := siteAfter(string(f.word))
		s.inner, s.wordStart = &inner, inner.wordStart
	}
	return s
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
