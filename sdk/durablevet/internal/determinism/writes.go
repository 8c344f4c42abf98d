package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// place is a variable, or something inside it.
type place struct {
	variable *types.Var // nil if it is not known
	field    string     // the variable's field that contains it, or ""
	partial  bool       // it is not the whole variable
	indirect bool       // it is behind a pointer, slice or map, so copies of the variable share it
}

// write is an assignment to a place.
type write struct {
	place
	pos token.Pos
}

// placeOf returns the place that an assignment to e changes.
func (c *checker) placeOf(e ast.Expr) place {
	if v := c.variableOf(e); v != nil {
		return place{variable: v}
	}
	var inner ast.Expr
	field := ""
	switch e := ast.Unparen(e).(type) {
	case *ast.StarExpr:
		return c.placeThrough(e.X)
	case *ast.SelectorExpr:
		inner = e.X
		field = c.firstField(e)
	case *ast.IndexExpr:
		inner = e.X
	case *ast.SliceExpr:
		inner = e.X
	default:
		return place{}
	}
	p := c.placeOf(inner).inside(field)
	p.indirect = p.indirect || isReference(c.info.TypeOf(inner))
	return p
}

// placeThrough returns the place that a function can change if it gets e.
func (c *checker) placeThrough(e ast.Expr) place {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		if e.Op == token.AND {
			return c.placeOf(e.X)
		}
	case *ast.CallExpr:
		if c.info.Types[e.Fun].IsType() {
			return c.placeThrough(e.Args[0])
		}
	}
	p := c.placeOf(e)
	p.indirect = p.indirect || isReference(c.info.TypeOf(e))
	return p
}

func (p place) inside(field string) place {
	if !p.partial {
		p.field = field
	}
	p.partial = true
	return p
}

// firstField returns the field of e.X that a selector goes through, which may be an embedded one.
// It returns "" for a method of e.X itself.
func (c *checker) firstField(e *ast.SelectorExpr) string {
	selection := c.info.Selections[e]
	if selection == nil || (selection.Kind() != types.FieldVal && len(selection.Index()) == 1) {
		return ""
	}
	if fields, ok := pointee(selection.Recv()).Underlying().(*types.Struct); ok {
		return fields.Field(selection.Index()[0]).Name()
	}
	return ""
}

func isReference(t types.Type) bool {
	return hasUnderlying[*types.Pointer](t) || hasUnderlying[*types.Slice](t) || hasUnderlying[*types.Map](t)
}

// findWrites finds the writes of f, and of its steps, that the code around it can observe.
func (c *checker) findWrites(f *function) (changed bool) {
	writes := c.assignments(f)
	for _, i := range c.invocations(f) {
		if i.runsNow() {
			writes = append(writes, c.writesOf(i)...)
		}
		for _, w := range c.stepWritesOf(i) {
			if slot := f.slotOf(w); slot >= 0 {
				changed = addField(&f.summary.Params[slot].StepWrites, w.field) || changed
			}
		}
	}
	for _, w := range writes {
		owner := c.owners[w.variable]
		if owner == nil || c.isIgnored(w.pos) || isSynchronized(w.variable.Type()) {
			continue
		}
		if slot := f.slotOf(w); slot >= 0 {
			changed = addField(&f.summary.Params[slot].Writes, w.field) || changed
		} else if !owner.isIn(f) && !slices.Contains(f.writes, w) {
			f.writes = append(f.writes, w)
			changed = true
		}
	}
	return changed
}

// slotOf returns the slot of the parameter through which w changes the caller's data, or -1.
func (f *function) slotOf(w write) int {
	if w.variable == nil || !w.indirect {
		return -1
	}
	return slices.Index(f.params, w.variable)
}

func addField(fields *[]string, field string) (changed bool) {
	if slices.Contains(*fields, field) {
		return false
	}
	*fields = append(*fields, field)
	return true
}

// assignments returns the writes that are visible in the syntax of f.
func (c *checker) assignments(f *function) (all []write) {
	for _, node := range f.nodes {
		switch n := node.(type) {
		case *ast.AssignStmt:
			for _, lhs := range n.Lhs {
				all = append(all, write{place: c.placeOf(lhs), pos: lhs.Pos()})
			}
		case *ast.IncDecStmt:
			all = append(all, write{place: c.placeOf(n.X), pos: n.Pos()})
		case *ast.CallExpr:
			for _, output := range c.outputs(n) {
				all = append(all, write{place: c.placeThrough(output).inside(""), pos: output.Pos()})
			}
		}
	}
	return all
}

// outputs returns the arguments that a builtin function or a decoder fills. Decoders work by
// reflection and are often interfaces, so only their names identify them.
func (c *checker) outputs(e *ast.CallExpr) []ast.Expr {
	switch c.builtin(e) {
	case "clear", "copy", "delete":
		return e.Args[:1]
	}
	k := c.calls[e]
	if k == nil || k.callee.object == nil || k.callee.local != nil {
		return nil
	}
	if !matches("Decode Scan Unmarshal", k.callee.object.Name()) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.Args), func(arg ast.Expr) bool {
		return !hasUnderlying[*types.Pointer](c.info.TypeOf(arg))
	})
}

// writesOf returns the writes of an invoked function, in terms of its invoker's variables.
func (c *checker) writesOf(i invocation) []write {
	all := c.writesThrough(i, func(p parameter) []string { return p.Writes })
	if i.local == nil {
		return all
	}
	factory := c.calls[i.factory]
	if factory == nil {
		return append(all, i.local.writes...)
	}
	for _, w := range i.local.writes {
		for _, arg := range factory.args {
			if arg.slot == i.local.parent.slotOf(w) {
				all = append(all, write{place: c.placeThrough(arg.expr).inside(w.field), pos: i.at.Pos()})
			}
		}
	}
	return all
}

// stepWritesOf returns the writes of an invocation that a replay skips.
func (c *checker) stepWritesOf(i invocation) []write {
	var all []write
	if i.role == stepped {
		all = c.writesOf(i)
	} else if i.runsNow() {
		all = c.writesThrough(i, func(p parameter) []string { return p.StepWrites })
	}
	return slices.DeleteFunc(all, func(w write) bool { return c.isIgnored(w.pos) })
}

// writesThrough maps the fields that a function assigns through its parameters to its arguments.
func (c *checker) writesThrough(i invocation, fields func(parameter) []string) (all []write) {
	for _, arg := range i.args {
		for _, field := range fields(c.summaryOf(i.target).param(arg.slot)) {
			p := c.placeThrough(arg.expr)
			if method, ok := c.parents[arg.expr].(*ast.SelectorExpr); ok && c.firstField(method) != "" {
				field = c.firstField(method) // the method is promoted
			}
			all = append(all, write{place: p.inside(field), pos: i.at.Pos()})
		}
	}
	return all
}

// isSynchronized reports whether a type is from package sync, or has a field that is. Such a value
// is shared between jobs, like a client or a cache, and is not the state of one function.
func isSynchronized(t types.Type) bool {
	if isFromSync(t) {
		return true
	}
	fields, ok := pointee(t).Underlying().(*types.Struct)
	if !ok {
		return false
	}
	for field := range fields.Fields() {
		if isFromSync(field.Type()) {
			return true
		}
	}
	return false
}

func isFromSync(t types.Type) bool {
	name := typeName(t)
	return name != nil && name.Pkg() != nil && within(name.Pkg().Path(), "sync")
}
