package shellanalysis

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

const (
	// brokenPipe is the exit code of a stage that was still writing when the next one had finished.
	brokenPipe = "141"
	// noMatch replaces the exit code 1 of a chained grep, to tell it from that of another program.
	noMatch = "213"
)

// helpers precedes an instrumented script, on its first line so that line numbers stay the same.
// Nothing but grep may run to the left of an inserted ||, because a shell ignores set -e there,
// even within functions and sourced files.
var helpers = strings.Join([]string{
	// fanfold_final GREP..., fanfold_chained GREP... and fanfold_stop CODE: see position. With
	// pipefail, noMatch would hide the failure of an earlier stage.
	`fanfold_final() { "$@" || return $(($? == 1 ? 0 : $?)); }`,
	`fanfold_chained() { case $(set +o) in *"-o pipefail"*) "$@";; *) "$@" || return $(($? == 1 ? ` + noMatch + ` : $?));; esac; }`,
	`fanfold_stop() { [ "$1" = ` + noMatch + ` ] || return "$1"; exit 0; }`,
	// fanfold_report CODE HARMLESS NAME, and fanfold_stage TRAP COMMAND...: see rewriter.stage.
	`fanfold_report() { case $1 in 0|` + brokenPipe + `|"$2") ;; *) fanfold_send "$1,$3" || :;; esac; }`,
	// The pipe is gone if the stage outlives the line. With <>, opening it does not wait for a reader.
	`fanfold_send() { set -- "$1" "$(printf '` + reportPipe + `')"; [ -p "$2" ] && echo "$1" 2>/dev/null 1<>"$2"; }`,
	`fanfold_stage() ( trap "$1" EXIT; shift; ("$@"); exit )`,
	`fanfold_return() { return "$1"; }`,
	// Some shells do not export the assignments that precede a function.
	`fanfold_export() { export "$1"; shift; "$@"; }`,
	// The final space keeps the user's alias for grep in effect.
	`alias fanfold_final="fanfold_final " fanfold_chained="fanfold_chained "; `,
}, "; ")

var (
	greps       = regexp.MustCompile(`^((z|bz|xz|zstd)?[ef]?grep|rg)$`)
	programName = regexp.MustCompile(`^[-\w./+]{1,100}$`)
	expansion   = regexp.MustCompile(`__fanfold_(\d+)__`)
	// volatile matches the variables that every command changes and that cannot be restored.
	volatile  = regexp.MustCompile(`\$\{?(_\b|#?(?i:PIPESTATUS))`)
	errTrap   = regexp.MustCompile(`(?s)\btrap\s.*\sERR\b`)
	condition = regexp.MustCompile(`^(\[\[?|test|!)\s|\bgrep\s`)
	// launchers run a command that follows their own arguments. For any other program, the words
	// sh -c may be data.
	launchers = slices.Concat(shells, wrappers, strings.Fields(`apptainer bundle busybox chroot chrt conda doas docker find flock ionice kubectl
		mamba micromamba numactl pipenv pixi podman poetry prlimit setsid singularity srun stdbuf sudo taskset timeout unshare uv xargs`))
)

// Instrument returns a shell line that does the same as the given one, with two exceptions that
// also apply within sh -c:
//
//   - A grep whose exit code can become that of the line succeeds if no line matches, which is
//     normal for one part of an input. Other programs that exit with 1 still fail.
//   - A failing stage of a pipeline or a <(...), whose exit code the shell would discard, reports it
//     to [WatchStages]. Those in conditions do not: after if, while, until and !.
//
// A line that cannot be parsed is returned unchanged.
func Instrument(line string) string { return instrument(line, final) }

// InstrumentStages returns the arguments of a process whose script, if it has one, reports failing
// stages as with [Instrument]. The script's exit code stays the same, also for a grep.
func InstrumentStages(args []string) []string {
	if !slices.Contains(launchers, filepath.Base(args[0])) {
		return args
	}
	for i, arg := range args {
		if !strings.HasPrefix(arg, "-") && IsScript(args[:i]) {
			return slices.Concat(args[:i], []string{instrument(arg, inner)}, args[i+1:])
		}
	}
	return args
}

func instrument(line string, pos position) string {
	file := Parse(line)
	if file == nil {
		return line
	}
	w := rewriter{line: line, timed: map[uint]uint{}}
	w.list(file.Stmts, pos)
	if len(w.edits) == 0 {
		return line
	}
	slices.SortStableFunc(w.edits, func(a, b edit) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) })
	var out strings.Builder
	at := uint(0)
	for _, e := range w.edits {
		out.WriteString(line[at:e.from] + e.text)
		at = e.to
	}
	return helpers + out.String() + line[at:]
}

// position says what becomes of a command's exit code.
type position int

const (
	inner   position = iota // it must stay as it is
	final                   // it can become that of the line
	chained                 // the command precedes && and a final grep, so its failure ends the line
)

// rewriter collects the edits of a line.
type rewriter struct {
	line  string
	edits []edit
	// timed has the offset of `time` by that of the stage after it. In some shells it is a program,
	// which cannot run a subshell or a helper.
	timed map[uint]uint
}

type edit struct {
	from, to uint
	text     string
}

func (w *rewriter) insert(at uint, text string) { w.edits = append(w.edits, edit{at, at, text}) }

func (w *rewriter) text(n syntax.Node) string { return w.line[n.Pos().Offset():n.End().Offset()] }

// program returns the base name of a command such as "$HOME/bin/rg" or \grep.
func (w *rewriter) program(c *syntax.CallExpr) string {
	return strings.Trim(filepath.Base(w.text(c.Args[0])), `"'\`)
}

func (w *rewriter) list(all []*syntax.Stmt, pos position) (grep bool) {
	if len(all) == 0 {
		return false
	}
	for _, s := range all[:len(all)-1] {
		w.statement(s, inner, false)
	}
	return w.statement(all[len(all)-1], pos, false)
}

// statement instruments s, and reports whether its exit code 1 can mean "no match". piped means
// that it is a stage of a pipeline other than the last one.
func (w *rewriter) statement(s *syntax.Stmt, pos position, piped bool) (grep bool) {
	if s.Negated {
		return false
	}
	if s.Background {
		pos = inner
	}
	for _, r := range s.Redirs {
		w.substitutions(r.Word, nil)
	}
	harmless := false
	switch c := s.Cmd.(type) {
	case *syntax.BinaryCmd:
		return w.binary(c, pos, piped) && !s.Background
	case *syntax.CallExpr:
		w.substitutions(c, scriptOf(c))
		return len(c.Args) > 0 && w.call(s, c, pos, piped) && !s.Background
	case *syntax.Block:
		grep = w.list(c.Stmts, pos)
	case *syntax.Subshell:
		grep = w.list(c.Stmts, pos)
	case *syntax.IfClause:
		for ; c != nil; c = c.Else {
			grep = w.list(c.Then, pos) || grep
		}
	case *syntax.CaseClause:
		for _, item := range c.Items {
			harmless = w.list(item.Stmts, inner) || harmless
		}
	case *syntax.ForClause:
		harmless = w.loop(c.Do)
	case *syntax.WhileClause:
		harmless = w.loop(c.Do)
	case *syntax.FuncDecl:
		w.statement(c.Body, inner, false)
	case *syntax.TimeClause:
		if c.Stmt != nil {
			w.timed[c.Stmt.Pos().Offset()] = c.Pos().Offset()
			w.statement(c.Stmt, inner, false)
		}
		return false
	default:
		return false
	}
	if piped {
		w.stage(s, harmless || (grep && pos != final))
	}
	return grep && !s.Background
}

// loop instruments the body of a loop, and reports whether the body ends with a filter, as in
// `[ -s "$f" ] && cat "$f"`. The loop's exit code is then 1 whenever its last item is left out.
func (w *rewriter) loop(body []*syntax.Stmt) (filters bool) {
	if grep := w.list(body, inner); grep || len(body) == 0 {
		return grep
	}
	last, ok := body[len(body)-1].Cmd.(*syntax.BinaryCmd)
	return ok && last.Op == syntax.AndStmt && condition.MatchString(w.text(last.X))
}

// substitutions instruments each $(...) and <(...) of a node, except in a script, which is replaced
// as a whole. Backquotes would need another level of escapes.
func (w *rewriter) substitutions(of syntax.Node, script *syntax.Word) {
	syntax.Walk(of, func(node syntax.Node) bool {
		switch sub := node.(type) {
		case *syntax.CmdSubst:
			if !sub.Backquotes {
				w.list(sub.Stmts, inner)
			}
		case *syntax.ProcSubst:
			for i, s := range sub.Stmts {
				w.statement(s, inner, sub.Op == syntax.CmdIn && i == len(sub.Stmts)-1)
			}
		default:
			return node != syntax.Node(script)
		}
		return false
	})
}

func (w *rewriter) binary(c *syntax.BinaryCmd, pos position, piped bool) (grep bool) {
	pipe, and := c.Op == syntax.Pipe || c.Op == syntax.PipeAll, c.Op == syntax.AndStmt
	grep = w.statement(c.Y, pos, piped && pipe)
	switch {
	case pipe && pos == final:
		w.statement(c.X, final, true)
	case and && pos == chained:
		grep = w.statement(c.X, chained, false) || grep
	case and && pos == final && grep:
		if w.statement(c.X, chained, false) {
			w.insert(c.OpPos.Offset(), ` || fanfold_stop "$?" `)
		}
	default: // also before ||, which sees only the last stage of a pipeline
		w.statement(c.X, inner, pipe)
	}
	return grep
}

func (w *rewriter) call(s *syntax.Stmt, c *syntax.CallExpr, pos position, piped bool) (grep bool) {
	grep = greps.MatchString(w.program(c))
	if script := scriptOf(c); script != nil {
		w.script(script, pos, slices.Contains(launchers, w.program(c)))
	}
	if piped {
		w.stage(s, grep && pos != final)
	}
	if grep && pos == final {
		w.prefix(c, "fanfold_final")
	} else if grep && pos == chained {
		w.prefix(c, "fanfold_chained")
	}
	return grep
}

// prefix passes a command to a helper. The shell expands its words and opens its files as before,
// so a failure of that is not taken for the program's exit code.
func (w *rewriter) prefix(c *syntax.CallExpr, helper string) {
	for _, assign := range c.Assigns {
		helper = "fanfold_export " + assign.Name.Value + " " + helper
	}
	w.insert(c.Args[0].Pos().Offset(), helper+" ")
}

// stage makes a stage of a pipeline report its failure. It uses a trap, which also runs when set -e
// ends the stage, and a second subshell, in which the stage may call exec or set its own trap.
func (w *rewriter) stage(s *syntax.Stmt, mayNotMatch bool) {
	// With set -E, the stage's subshells would run an ERR trap that the original does not.
	if errTrap.MatchString(w.line) {
		return
	}
	name, harmless := "a command", 0
	call, simple := s.Cmd.(*syntax.CallExpr)
	if simple && programName.MatchString(w.text(call.Args[0])) && !expansion.MatchString(w.text(call.Args[0])) {
		name = w.text(call.Args[0])
	}
	if mayNotMatch {
		harmless = 1
	}
	trap := fmt.Sprintf(`'fanfold_report "$?" %d "%s"'`, harmless, name)
	start, end := s.Pos().Offset(), s.Cmd.End().Offset()
	for _, r := range s.Redirs {
		end = max(end, r.Word.End().Offset()) // the body of a here-document follows later
	}
	keyword, timed := w.timed[start]
	if timed {
		start = keyword
	}
	switch text := w.line[start:end]; {
	case (!simple || !expansion.MatchString(text)) && !volatile.MatchString(text):
		w.insert(start, ` (fanfold_code=$?; trap `+trap+` EXIT; fanfold_return "$fanfold_code" && :; ( `)
		w.insert(end, " ); exit)")
	case !simple, timed:
	// What the outer shell expands is code here, and a ; or # in it would end the stage before the
	// parentheses do. A prefix is safe, unless the program is unknown or shares the helper's $@.
	case !expansion.MatchString(w.program(call)) && !slices.Contains([]string{".", "source", "eval"}, w.program(call)):
		w.prefix(call, "fanfold_stage "+trap)
	}
}

// scriptOf returns the argument of sh -c, or nil.
func scriptOf(c *syntax.CallExpr) *syntax.Word {
	var words []string
	for _, word := range c.Args {
		switch text := word.Lit(); {
		case filepath.Base(text) == "echo" || filepath.Base(text) == "printf": // as in xargs echo sh -c
			return nil
		case !strings.HasPrefix(text, "-") && IsScript(words):
			return word
		default:
			words = append(words, text)
		}
	}
	return nil
}

// script instruments the argument of sh -c. The outer shell's expansions within double quotes are
// replaced by tokens meanwhile. Unquoted ones would be split into words, so they leave it
// unchanged. Unless a launcher runs it, it changes only if the rule for a final grep requires that.
func (w *rewriter) script(word *syntax.Word, pos position, launched bool) {
	if !utf8.ValidString(w.text(word)) { // the syntax tree does not have its bytes
		return
	}
	if pos == chained {
		pos = inner
	}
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
	rewritten := instrument(text.String(), pos)
	needed := launched || strings.Contains(strings.TrimPrefix(rewritten, helpers), "fanfold_final")
	if !needed || rewritten == text.String() || len(expansion.FindAllString(rewritten, -1)) != len(expansions) {
		return
	}
	quoted := expansion.ReplaceAllStringFunc(strings.ReplaceAll(rewritten, "'", `'"'"'`), func(token string) string {
		n, _ := strconv.Atoi(expansion.FindStringSubmatch(token)[1])
		return `'"` + expansions[n] + `"'`
	})
	w.edits = append(w.edits, edit{word.Pos().Offset(), word.End().Offset(), "'" + quoted + "'"})
}
