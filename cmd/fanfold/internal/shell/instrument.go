package shell

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// ReportFD is the file descriptor to which an instrumented line reports. Standard error would not
// do, because the line may redirect it to its output.
const ReportFD = 9

// stageLine starts the report of a stage that has failed. The exit code, a comma and the program
// follow.
const stageLine = "reporter:stage:"

// brokenPipe is the exit code of a stage that was still writing when the next one had finished.
const brokenPipe = 141

var (
	greps       = regexp.MustCompile(`^((z|bz|xz|zstd)?[ef]?grep|rg)$`)
	programName = regexp.MustCompile(`^[-\w./+]{1,100}$`)
	expansion   = regexp.MustCompile(`__fanfold_(\d+)__`)
)

// Instrument returns a shell line that does the same as the given one, with two exceptions that
// also apply within sh -c:
//
//   - A grep whose exit code can become that of the line succeeds if no line matches, which is
//     normal for one part of an input. Other programs that exit with 1 still fail.
//   - A failing stage of a pipeline, whose exit code the shell would discard, reports it on
//     ReportFD. See [FailedStage].
//
// A line that cannot be parsed is returned unchanged.
func Instrument(line string) string { return instrument(line, true) }

// FailedStage decodes a line that an instrumented pipeline has reported.
func FailedStage(line string) (program string, code int, ok bool) {
	rest, ok := strings.CutPrefix(line, stageLine)
	number, program, _ := strings.Cut(rest, ",")
	code, err := strconv.Atoi(number)
	return program, code, ok && err == nil
}

func instrument(line string, last bool) string {
	file := parse(line)
	if file == nil {
		return line
	}
	w := rewriter{line: line}
	w.list(file.Stmts, last)
	slices.SortStableFunc(w.edits, func(a, b edit) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) })
	var out strings.Builder
	at := uint(0)
	for _, e := range w.edits {
		out.WriteString(line[at:e.from] + e.text)
		at = e.to
	}
	return out.String() + line[at:]
}

// rewriter collects the edits of a line. In its methods, last means that a command's exit code can
// become that of the whole line, and that nothing in the line tests it.
type rewriter struct {
	line  string
	edits []edit
}

type edit struct {
	from, to uint
	text     string
}

func (w *rewriter) list(all []*syntax.Stmt, last bool) {
	for i, s := range all {
		w.statement(s, last && i == len(all)-1, false)
	}
}

// statement instruments s. piped means that it is a stage of a pipeline other than the final one.
func (w *rewriter) statement(s *syntax.Stmt, last, piped bool) {
	if s.Negated || s.Background {
		return
	}
	switch c := s.Cmd.(type) {
	case *syntax.BinaryCmd:
		pipe := c.Op == syntax.Pipe || c.Op == syntax.PipeAll
		w.statement(c.X, last && pipe, pipe)
		w.statement(c.Y, last, piped && pipe)
	case *syntax.Block:
		w.list(c.Stmts, last)
	case *syntax.Subshell:
		w.list(c.Stmts, last)
	case *syntax.IfClause:
		for ; c != nil; c = c.Else {
			w.list(c.Then, last)
		}
	case *syntax.CallExpr:
		w.call(s, c, last, piped)
	}
}

func (w *rewriter) call(s *syntax.Stmt, c *syntax.CallExpr, last, piped bool) {
	if len(c.Args) == 0 {
		return
	}
	var words []string
	for _, word := range c.Args {
		if !strings.HasPrefix(word.Lit(), "-") && IsScript(words) {
			w.script(word, last)
		}
		words = append(words, word.Lit())
	}
	program := w.line[c.Args[0].Pos().Offset():c.Args[0].End().Offset()] // as in "$HOME/bin/rg" or \grep
	grep := greps.MatchString(strings.Trim(filepath.Base(program), `"'\`))
	if !piped && !(grep && last) {
		return
	}
	after := "fanfold_code=$?; "
	if piped {
		name, harmless := "a command", strconv.Itoa(brokenPipe)
		if programName.MatchString(words[0]) && !expansion.MatchString(words[0]) {
			name = words[0]
		}
		if grep {
			harmless += "|1"
		}
		after += fmt.Sprintf(`case $fanfold_code in %s) ;; *) echo "%s$fanfold_code,%s" 2>/dev/null >&%d || :;; esac; `,
			harmless, stageLine, name, ReportFD)
	}
	if grep && last {
		after += "[ $fanfold_code = 1 ] || "
	}
	end := c.End().Offset()
	for _, r := range s.Redirs {
		end = max(end, r.Word.End().Offset()) // the body of a here-document follows later
	}
	start := s.Pos().Offset()
	w.edits = append(w.edits, edit{start, start, "{ "}, edit{end, end, " || { " + after + "exit $fanfold_code; }; }"})
}

// script instruments the argument of sh -c. The outer shell's expansions within double quotes are
// replaced by tokens meanwhile. Unquoted ones would be split into words, so they leave it
// unchanged.
func (w *rewriter) script(word *syntax.Word, last bool) {
	var text strings.Builder
	var expansions []string
	literal := func(part syntax.WordPart) {
		value, _ := expand.Literal(new(expand.Config), &syntax.Word{Parts: []syntax.WordPart{part}}) // fails only for expansions
		text.WriteString(value)
	}
	for _, part := range word.Parts {
		switch part := part.(type) {
		case *syntax.SglQuoted:
			literal(part)
		case *syntax.DblQuoted:
			for _, inner := range part.Parts {
				if _, ok := inner.(*syntax.Lit); ok {
					literal(&syntax.DblQuoted{Parts: []syntax.WordPart{inner}})
					continue
				}
				fmt.Fprintf(&text, "__fanfold_%d__", len(expansions))
				expansions = append(expansions, w.line[inner.Pos().Offset():inner.End().Offset()])
			}
		default:
			return
		}
	}
	rewritten := instrument(text.String(), last)
	if rewritten == text.String() || len(expansion.FindAllString(rewritten, -1)) != len(expansions) {
		return
	}
	quoted := expansion.ReplaceAllStringFunc(strings.ReplaceAll(rewritten, "'", `'"'"'`), func(token string) string {
		n, _ := strconv.Atoi(expansion.FindStringSubmatch(token)[1])
		return `'"` + expansions[n] + `"'`
	})
	w.edits = append(w.edits, edit{word.Pos().Offset(), word.End().Offset(), "'" + quoted + "'"})
}
