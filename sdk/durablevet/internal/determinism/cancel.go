package determinism

import (
	"go/ast"
	"slices"
)

// checkCancels reports where a Get defeats a Cancel, which compensates only a call whose outcome
// the function never takes. Without a compensation, it is fine to wait for a canceled call to stop.
func (c *checker) checkCancels(f *function) {
	for _, cancel := range f.calls {
		if !cancel.callee.is(durablePath, "Future.Cancel") {
			continue
		}
		future := c.variableOf(cancel.args[0].expr)
		start := c.callAt(c.onlyValue(future))
		if start == nil || !start.callee.is(durablePath, "Start") || len(start.args) < 2 {
			continue
		}
		if !c.declarationOf(start.args[1].expr, maxAliases).Paired {
			continue
		}
		for _, get := range f.calls {
			if !get.callee.is(durablePath, "Future.Get") || c.variableOf(get.args[0].expr) != future {
				continue
			}
			if c.follows(cancel, get) {
				c.reportLateCancel(cancel.expr.Pos())
			}
			if c.follows(get, cancel) && c.discardsResults(get) {
				c.reportGetAfterCancel(get.expr.Pos())
			}
		}
	}
}

// follows reports whether each path to the later call runs the earlier one. A deferred call does
// not count: a deferred Cancel only makes sure that nothing is left running.
func (c *checker) follows(later, earlier *call) bool {
	for _, k := range []*call{later, earlier} {
		if _, isDeferred := c.parents[k.expr].(*ast.DeferStmt); isDeferred {
			return false
		}
	}
	pos := later.expr.Pos()
	return earlier.expr.End() <= pos && contains(c.blockOf(c.parents[earlier.expr]), pos)
}

func (c *checker) discardsResults(k *call) bool {
	switch parent := c.parents[k.expr].(type) {
	case *ast.ExprStmt:
		return true
	case *ast.AssignStmt:
		return !slices.ContainsFunc(parent.Lhs, func(lhs ast.Expr) bool { return !isBlank(lhs) })
	}
	return false
}
