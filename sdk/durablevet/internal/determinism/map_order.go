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
	return c.newOrder().isUnordered(e)
}

func (c *checker) newOrder() order {
	return order{checker: c, seen: map[*types.Var]bool{}}
}

func (o order) isUnordered(e ast.Expr) bool {
	if isIterator(o.info.TypeOf(e)) && o.summaryOf(o.resolve(e, maxAliases)).param(1).Unordered {
		return true
	}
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
		case keepsOrder(k.callee), o.summaryOf(k.callee).Streams:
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
	return o.repeatsInMapOrder(use)
}

// repeatsInMapOrder reports whether a loop or a callback repeats a use for a map's items.
func (o order) repeatsInMapOrder(use *ast.Ident) bool {
	declared := o.variableOf(use).Pos()
	for n := ast.Node(use); n != nil && !contains(n, declared); n = o.parents[n] {
		if loop, ok := n.(*ast.RangeStmt); (ok && o.rangesInMapOrder(loop)) || o.isCalledInMapOrder(n) {
			return true
		}
	}
	return false
}

// isCalledInMapOrder reports whether n is an argument that its callee calls for a map's items.
func (c *checker) isCalledInMapOrder(n ast.Node) bool {
	expr, _ := c.parents[n].(*ast.CallExpr)
	k := c.calls[expr]
	return k != nil && slices.ContainsFunc(k.args, func(arg argument) bool {
		return arg.expr == n && c.summaryOf(k.callee).param(arg.slot).Unordered
	})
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

// findOrders finds the parameters that f calls in the order of a map, and whether its result is in
// that order. An iterator is unordered if it calls its yield so.
func (c *checker) findOrders(f *function) (changed bool) {
	for slot, v := range f.params {
		param := &f.summary.Params[slot]
		if param.Role&called == 0 || param.Unordered {
			continue
		}
		param.Unordered = slices.ContainsFunc(c.uses[v], func(use *ast.Ident) bool {
			return !c.isIgnored(use.Pos()) && c.newOrder().repeatsInMapOrder(use)
		})
		changed = changed || param.Unordered
	}
	if !f.summary.Streams && f.returnsFunc() && c.streams(f) {
		f.summary.Streams = true
		changed = true
	}
	return c.findUnorderedResult(f) || changed
}

// streams reports whether f returns an iterator that yields inside a loop over one of f's
// parameters. A filter does that, and a sorting adapter does not.
func (c *checker) streams(f *function) bool {
	iterator := c.returnedBy(f, maxAliases).local
	if iterator == nil || iterator.parent != f || !isIterator(iterator.signature) {
		return false
	}
	return slices.ContainsFunc(nodesOf[*ast.RangeStmt](iterator), func(loop *ast.RangeStmt) bool {
		yields := slices.ContainsFunc(c.uses[iterator.params[1]], func(use *ast.Ident) bool {
			return contains(loop.Body, use.Pos())
		})
		return yields && isIterator(c.info.TypeOf(loop.X)) && c.resolve(loop.X, maxAliases).param != nil
	})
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
		return c.newOrder().isUnorderedVariable(f.signature.Results().At(0))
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
		if c.isCalledInMapOrder(i.at) && c.summaryOf(i.target).Records {
			c.reportUnordered(i.call.expr.Pos(), i.call.expr.Fun)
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
	if m, ok := underlying(c.info.TypeOf(source)).(*types.Map); ok {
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
		if !ok || c.owners[c.variableOf(use)] == nil || !c.isUnordered(use) || !c.dependsOnOrder(use) {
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
