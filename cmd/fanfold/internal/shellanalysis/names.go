package shellanalysis

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Use is a set of ways in which a command mentions a path.
type Use uint8

const (
	Operand  Use = 1 << iota // an argument, which the program may read or write
	Program                  // the program that is started
	Script                   // code for an interpreter, such as the file of awk -f
	Module                   // a candidate for the module or package of python -m
	Quoted                   // a part of a longer argument, such as a file name in an awk program
	Tested                   // an operand of test or [
	Redirect                 // the target of > or >>
	Append                   // the target of >>
)

// Names is what a command mentions. Most paths do not exist, because any word may be a file name.
type Names struct {
	Paths     map[string]Use // cleaned; relative to the working directory, or absolute
	Variables []string
	// Required are the Variables that the command reads without a default, before it sets them.
	Required []string
	// ReadOnly means that the command starts only programs that are known to write no file.
	ReadOnly bool
}

// Code reports whether the command does nothing with a path but run it.
func (u Use) Code() bool { return u&(Program|Script|Module) != 0 && u&(Operand|Redirect) == 0 }

const (
	maxNesting = 8       // of sh -c within sh -c
	maxFields  = 100_000 // that one word expands to
)

var (
	variable = regexp.MustCompile(`\$\{?[#!]?([A-Za-z_]\w*)(:?[-=+])?|ENVIRON\["(\w+)"\]`)
	// quotedName matches a possible file name within program text, with a preceding redirection.
	quotedName  = regexp.MustCompile(`(>\s*["']?)?([^\s"'()<>;,=|&{}` + "`" + `]+)`)
	interpreter = regexp.MustCompile(`^(python[\d.]*|pypy\d*|perl|ruby|node|php|lua[\d.]*|Rscript|julia|tclsh|source|\.)$`)
	// scriptByOption lists the programs whose option -f names a script.
	scriptByOption = []string{"awk", "gawk", "mawk", "sed", "jq"}
	// ownVariables are set by each shell, whatever its environment.
	ownVariables = []string{"_", "PWD", "OLDPWD", "SHLVL"}
	// wrappers run their first operand.
	wrappers = []string{"env", "exec", "nice", "nohup", "time", "command"}
	readers  = []string{
		"[", ":", "b2sum", "base64", "basename", "cat", "cd", "cksum", "cmp", "comm", "cut", "diff", "dirname", "du", "echo", "egrep",
		"exit", "false", "fgrep", "grep", "head", "join", "jq", "ls", "md5sum", "nl", "od", "paste", "printf", "rev", "rg", "sha1sum",
		"sha256sum", "sleep", "stat", "tac", "tail", "test", "tr", "true", "wc", "xzcat", "zcat", "zgrep",
	}
)

// Analyze returns what a command names. It expands variables, ~ and globs as the shell would now,
// and errs on the side of including too much.
func Analyze(args []string) Names {
	a := analyzer{Paths: map[string]Use{}, ReadOnly: true, dirs: []string{""}, assigned: map[string]string{}, own: map[string]bool{}}
	a.command(args)
	for _, arg := range args {
		for _, m := range variable.FindAllStringSubmatch(arg, -1) {
			name, operator := m[1]+m[3], m[2]
			a.Variables = append(a.Variables, name)
			if optional := operator != "" && strings.HasPrefix(m[0], "${"); !optional && !a.own[name] {
				a.Required = append(a.Required, name)
			}
		}
	}
	a.Variables, a.Required = inherited(a.Variables), inherited(a.Required)
	return a.Names
}

// inherited returns the distinct variables that a shell takes from its environment, in order.
func inherited(names []string) []string {
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(ownVariables, name) })
}

type analyzer struct {
	Names
	dirs     []string // every directory that the command may be in; the last is the likeliest
	assigned map[string]string
	scope    []string        // variables that the command has set at this point
	own      map[string]bool // true if the command sets the variable and never reads it out of scope
	nesting  int
}

func (a *analyzer) add(name string, use Use) {
	if name == "" {
		return
	}
	for _, dir := range a.dirs {
		if filepath.IsAbs(name) {
			dir = ""
		}
		a.Paths[filepath.Join(dir, name)] |= use
	}
}

func (a *analyzer) variable(name string) string {
	if name == "PWD" {
		dir, _ := filepath.Abs(a.dirs[len(a.dirs)-1])
		return dir
	}
	if value, ok := a.assigned[name]; ok {
		return value
	}
	return os.Getenv(name)
}

// command records a simple command.
func (a *analyzer) command(args []string) {
	for len(args) > 1 && ((slices.Contains(wrappers, args[0]) && !strings.HasPrefix(args[1], "-")) || strings.Contains(args[0], "=")) {
		if name, value, ok := strings.Cut(args[0], "="); ok { // after env
			a.assigned[name] = value
			a.add(value, Quoted)
		}
		args = args[1:]
	}
	if len(args) == 0 {
		return
	}
	program := filepath.Base(args[0])
	if program == "cd" && len(args) == 2 {
		a.chdir(args[1])
		return
	}
	a.add(args[0], Program)
	readOnly := onlyReads(program, args[1:])
	wantsScript := slices.Contains(shells, program) || interpreter.MatchString(program)
	for i := 1; i < len(args); i++ {
		arg, previous := args[i], args[i-1]
		option := strings.HasPrefix(arg, "-")
		switch {
		case !option && IsScript(args[:i]):
			a.line(arg)
			readOnly, wantsScript = wantsScript, false
		case previous == "-m" && slices.ContainsFunc(args[:i], isPython):
			a.module(arg)
			wantsScript = false
		case previous == "-f" && slices.Contains(scriptByOption, program), wantsScript && !option && previous != "-o" && !IsLine(arg):
			a.add(arg, Script)
			wantsScript = false
		case program == "test" || program == "[":
			a.add(arg, Tested)
		default:
			wantsScript = wantsScript && (option || previous == "-o")
			a.add(arg, Operand)
			a.quoted(arg)
			if option && len(arg) > 2 {
				a.add(arg[2:], Quoted) // -fa.awk
			}
		}
	}
	a.ReadOnly = a.ReadOnly && readOnly
}

func isPython(program string) bool { return strings.HasPrefix(filepath.Base(program), "py") }

// mayWrite matches, for programs that usually only read, an argument that can make them write.
var mayWrite = map[string]*regexp.Regexp{
	"awk":  regexp.MustCompile(`^-[fi]|[>|]|system`),
	"sed":  regexp.MustCompile(`^-.*i`),
	"sort": regexp.MustCompile(`^-.*o`),
	"uniq": regexp.MustCompile(`^[^-]`),
}

func onlyReads(program string, args []string) bool {
	if writes := mayWrite[program]; writes != nil {
		return !slices.ContainsFunc(args, writes.MatchString)
	}
	return slices.Contains(readers, program)
}

func (a *analyzer) chdir(dir string) {
	if !filepath.IsAbs(dir) {
		a.dirs = append(a.dirs, dir, filepath.Join(a.dirs[len(a.dirs)-1], dir))
	} else {
		a.dirs = append(a.dirs, dir)
	}
}

// module records where python -m finds a module: in a file, or anywhere in its top-level package.
func (a *analyzer) module(name string) {
	top, _, _ := strings.Cut(name, ".")
	for _, dir := range append(filepath.SplitList(a.variable("PYTHONPATH")), "") {
		a.add(filepath.Join(dir, top+".py"), Module)
		path := filepath.Join(dir, strings.ReplaceAll(name, ".", "/"))
		if !filepath.IsAbs(path) {
			path = filepath.Join(a.dirs[len(a.dirs)-1], path)
		}
		_, fileErr := os.Stat(path + ".py")
		if _, mainErr := os.Stat(filepath.Join(path, "__main__.py")); mainErr == nil || (fileErr == nil && top != name) {
			a.add(filepath.Join(dir, top), Module)
		}
	}
}

// quoted records the possible file names within an argument, as in --file=a or getline < "a".
func (a *analyzer) quoted(text string) {
	for _, m := range quotedName.FindAllStringSubmatch(text, -1) {
		if m[1] != "" {
			a.add(m[2], Redirect)
		} else if m[2] != text {
			a.add(m[2], Quoted)
		}
	}
}
