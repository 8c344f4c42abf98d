package shellanalysis

import (
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// fields expands words. A command substitution expands to nothing, and errors end the word.
func (a *analyzer) fields(words ...*syntax.Word) (all []string) {
	config := &expand.Config{
		Env: expand.FuncEnviron(a.variable), ReadDir2: os.ReadDir,
		CmdSubst:  func(io.Writer, *syntax.CmdSubst) error { return nil },
		ProcSubst: func(*syntax.ProcSubst) (string, error) { return "", nil },
	}
	for _, word := range words {
		limit := len(all) + maxFields
		for field, err := range expand.FieldsSeq(config, word) {
			if err != nil || len(all) == limit {
				break
			}
			all = append(all, field)
		}
	}
	return all
}

func (a *analyzer) line(text string) {
	file := Parse(text)
	if file == nil || !utf8.ValidString(text) || a.nesting == maxNesting {
		a.ReadOnly = false
		a.quoted(text)
		return
	}
	outer := a.scope
	a.nesting++
	a.walk(file)
	a.nesting--
	a.scope = outer
}

// walk visits a syntax tree in the order of evaluation: a word is expanded before it is assigned.
func (a *analyzer) walk(root syntax.Node) {
	syntax.Walk(root, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.CallExpr:
			a.call(n)
			return false
		case *syntax.Assign: // of export or local
			a.assign(n)
			return false
		case *syntax.WordIter:
			for _, item := range n.Items {
				a.walk(item)
			}
			a.define(n.Name.Value)
			for _, name := range a.fields(n.Items...) {
				a.add(name, Operand)
			}
			return false
		case *syntax.ParamExp:
			if n.Param != nil && !slices.Contains(a.scope, n.Param.Value) && !hasDefault(n) {
				a.own[n.Param.Value] = false
			}
		case *syntax.Redirect:
			a.redirect(n)
		}
		return true
	})
}

func hasDefault(p *syntax.ParamExp) bool {
	return p.Exp != nil && strings.ContainsAny(p.Exp.Op.String(), "-=+")
}

func (a *analyzer) call(call *syntax.CallExpr) {
	for _, arg := range call.Args {
		a.walk(arg)
	}
	outer := a.scope
	for _, assign := range call.Assigns {
		a.assign(assign)
	}
	a.command(a.fields(call.Args...))
	if len(call.Args) > 0 { // assignments before a program hold only for it
		a.scope = outer
	}
}

func (a *analyzer) assign(assign *syntax.Assign) {
	if assign.Array != nil {
		a.walk(assign.Array)
	}
	if assign.Value == nil {
		return
	}
	if assign.Name == nil {
		a.walk(assign.Value)
		return
	}
	name, value := assign.Name.Value, strings.Join(a.fields(assign.Value), " ")
	// A search path is extended whether or not it was set, as in PYTHONPATH=lib:$PYTHONPATH.
	if strings.HasSuffix(name, "PATH") && strings.Contains(value, ":") {
		a.define(name)
	}
	a.walk(assign.Value)
	a.define(name)
	a.assigned[name] = value
	a.add(value, Quoted)
}

// define records that the command sets a variable here.
func (a *analyzer) define(name string) {
	a.scope = append(a.scope, name)
	if _, seen := a.own[name]; !seen {
		a.own[name] = true
	}
}

func (a *analyzer) redirect(r *syntax.Redirect) {
	use := Redirect
	switch r.Op {
	case syntax.RdrIn:
		use = Operand
	case syntax.AppOut, syntax.AppAll:
		use |= Append
	case syntax.DplIn, syntax.DplOut, syntax.Hdoc, syntax.DashHdoc, syntax.WordHdoc:
		return
	}
	for _, name := range a.fields(r.Word) {
		a.add(name, use)
	}
}
