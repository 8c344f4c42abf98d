package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// order finds the values that are in the order of a map.
type order struct {
	*checker
	seen map[*types.Var]bool
}

// isUnordered reports whether e is a slice, string or iterator in the order of a map.
func (c *checker) isUnordered(e ast.Expr) bool {
	return order{checker: c, seen: map[*types.Var]bool{}}.isUnordered(e)
}

func (o order) isUnordered(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return o.isUnorderedVariable(o.variableOf(e))
	case *ast.SliceExpr:
		return o.isUnordered(e.X)
	case *ast.CallExpr:
		k := o.calls[e]
		switch {
		case k == nil:
			return o.builtin(e) == "append" && slices.ContainsFunc(e.Args, o.isUnordered)
		case mapOf(k) != nil:
			return true
		case keepsOrder(k.callee):
			return slices.ContainsFunc(e.Args, o.isUnordered)
		}
		return o.summaryOf(k.callee).Unordered
	}
	return false
}

func (o order) isUnorderedVariable(v *types.Var) bool {
	if o.owners[v] == nil || o.seen[v] || !isSequence(v.Type()) {
		return false
	}
	o.seen[v] = true
	isFilled := slices.ContainsFunc(o.values[v], o.isUnordered) || slices.ContainsFunc(o.uses[v], o.growsInMapOrder)
	return isFilled && !slices.ContainsFunc(o.uses[v], o.mayBeSorted)
}

// growsInMapOrder reports whether use is extended by append or +=, in a loop over a map.
func (o order) growsInMapOrder(use *ast.Ident) bool {
	if !o.isAssigned(use) {
		return false
	}
	assign := o.parents[use].(*ast.AssignStmt)
	value, isCall := assign.Rhs[0].(*ast.CallExpr)
	if assign.Tok != token.ADD_ASSIGN && (!isCall || o.builtin(value) != "append") {
		return false
	}
	declared := o.variableOf(use).Pos()
	for n := ast.Node(assign); n != nil && !contains(n, declared); n = o.parents[n] {
		if loop, ok := n.(*ast.RangeStmt); ok && o.rangesInMapOrder(loop) {
			return true
		}
	}
	return false
}

func (o order) rangesInMapOrder(loop *ast.RangeStmt) bool {
	return loop.Key != nil && (hasUnderlying[*types.Map](o.info.TypeOf(loop.X)) || o.isUnordered(loop.X))
}

// mayBeSorted reports whether use is given to a function that changes it, or is named like a sort.
func (c *checker) mayBeSorted(use *ast.Ident) bool {
	for n := ast.Node(use); isExpr(n); n = c.parents[n] {
		k := c.callAt(n.(ast.Expr))
		if k == nil {
			continue
		}
		if strings.Contains(strings.ToLower(types.ExprString(k.expr.Fun)), "sort") {
			// slices.Sorted returns a copy, and leaves its argument as it is.
			return !k.callee.is("slices", "Sorted", "SortedFunc", "SortedStableFunc") || c.isAssignedTo(k.expr, use)
		}
		for _, arg := range k.args {
			if contains(arg.expr, use.Pos()) && slices.Contains(c.summaryOf(k.callee).param(arg.slot).Writes, "") {
				return true
			}
		}
	}
	return false
}

func (c *checker) isAssignedTo(value ast.Expr, name *ast.Ident) bool {
	return slices.Contains(c.values[c.variableOf(name)], value)
}

// mapOf returns the map whose keys or values a call lists, or nil.
func mapOf(k *call) ast.Expr {
	if k.callee.is("maps", "All", "Keys", "Values") || k.callee.is("golang.org/x/exp/maps", "Keys", "Values") {
		return k.expr.Args[0]
	}
	return nil
}

func keepsOrder(t target) bool {
	return t.is("slices", "All", "AppendSeq", "Backward", "Chunk", "Clone", "Collect", "Concat", "Values") ||
		t.is("strings", "Join")
}

func isSequence(t types.Type) bool {
	basic, ok := t.Underlying().(*types.Basic)
	return (ok && basic.Info()&types.IsString != 0) || hasUnderlying[*types.Slice](t) || isFunc(t)
}

func isExpr(n ast.Node) bool {
	_, ok := n.(ast.Expr)
	return ok
}

// findUnorderedResult finds whether f returns a value in the order of a map, which is no mistake
// yet: its caller may sort it.
func (c *checker) findUnorderedResult(f *function) (changed bool) {
	if f.summary.Unordered || f.signature.Results().Len() == 0 {
		return false
	}
	f.summary.Unordered = slices.ContainsFunc(nodesOf[*ast.ReturnStmt](f), func(r *ast.ReturnStmt) bool {
		if c.isIgnored(r.Pos()) {
			return false
		}
		if len(r.Results) > 0 {
			return c.isUnordered(r.Results[0])
		}
		return order{checker: c, seen: map[*types.Var]bool{}}.isUnorderedVariable(f.signature.Results().At(0))
	})
	return f.summary.Unordered
}

// checkMapOrder reports where the order of a map decides the order or the inputs of operations.
func (c *checker) checkMapOrder(f *function) {
	var reported []*ast.RangeStmt
	for _, loop := range nodesOf[*ast.RangeStmt](f) {
		if c.checkLoop(f, loop) {
			reported = append(reported, loop)
		}
	}
	for _, i := range c.invocations(f) {
		if slices.ContainsFunc(reported, func(loop *ast.RangeStmt) bool { return contains(loop, i.at.Pos()) }) {
			continue
		}
		if i.role == stepped && i.local != nil && i.local.isIn(f) {
			c.checkCaptured(i)
		}
		if i.isCallee() && c.summaryOf(i.target).Records {
			for _, arg := range i.call.expr.Args {
				c.checkInput(arg)
			}
		}
	}
}

// checkLoop reports whether a loop records operations in the order of a map. Waiting for futures in
// that order is safe, because it adds nothing to the journal.
func (c *checker) checkLoop(f *function, loop *ast.RangeStmt) (isWrong bool) {
	records := slices.ContainsFunc(c.invocations(f), func(i invocation) bool {
		return i.runsNow() && contains(loop.Body, i.at.Pos()) && c.summaryOf(i.target).Records
	})
	if !records || loop.Key == nil {
		return false
	}
	source := loop.X
	if k := c.callAt(source); k != nil && mapOf(k) != nil {
		source = mapOf(k)
	}
	if m, ok := c.info.TypeOf(source).Underlying().(*types.Map); ok {
		c.reportMapRange(loop.Pos(), source, m.Key())
		return true
	}
	if c.isUnordered(source) {
		c.reportUnordered(loop.Pos(), source)
		return true
	}
	return false
}

// checkInput reports the unordered values in an argument of an operation.
func (c *checker) checkInput(arg ast.Expr) {
	ast.Inspect(arg, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case ast.Expr:
			if c.isUnordered(n) {
				c.reportUnordered(n.Pos(), n)
				return false
			}
			// Any other function may sort or count its argument.
			if expr, ok := n.(*ast.CallExpr); ok {
				return c.calls[expr] != nil && c.calls[expr].callee.is("fmt", "Sprint", "Sprintf")
			}
		}
		return true
	})
}

// checkCaptured reports the unordered variables that a step's literal uses. If the step runs once
// and nothing else depends on the variable, no replay can contradict the order that it saw.
func (c *checker) checkCaptured(step invocation) {
	literal := step.local.node
	ast.Inspect(literal, func(n ast.Node) bool {
		use, ok := n.(*ast.Ident)
		if !ok || !c.isUnordered(use) || !c.dependsOnOrder(use) {
			return true
		}
		v := c.variableOf(use)
		if contains(literal, v.Pos()) {
			return true
		}
		isShared := slices.ContainsFunc(c.uses[v], func(other *ast.Ident) bool {
			return !contains(literal, other.Pos()) && c.dependsOnOrder(other)
		})
		if isShared || c.loopAround(step.at, v) != nil {
			c.reportUnordered(use.Pos(), use)
		}
		return true
	})
}

// dependsOnOrder reports whether a use does more than to build, count or log the variable.
func (c *checker) dependsOnOrder(use *ast.Ident) bool {
	if parent, ok := c.parents[use].(*ast.CallExpr); ok && c.builtin(parent) == "len" {
		return false
	}
	v := c.variableOf(use)
	flow := c.newFlow(c.owners[v])
	flow.seen[v] = true
	return flow.of(use) != harmless
}
