package determinism

import (
	"go/ast"
	"go/types"
	"slices"
)

// findWaits follows the context of each wait in f to its origin. It reports a deadline there, and
// passes the question on to the callers if the context is a parameter.
func (c *checker) findWaits(f *function) (changed bool) {
	for _, i := range c.invocations(f) {
		for _, arg := range i.args {
			wait := c.summaryOf(i.target).param(arg.slot).Wait
			if wait == nil {
				continue
			}
			origin := c.originOf(arg.expr)
			if k := c.callAt(origin); k != nil && setsDeadline(k.callee) {
				c.reportDeadline(i.at.Pos(), c.through(i, *wait))
			}
			v := c.variableOf(origin)
			if owner := c.owners[v]; owner != nil && slices.Contains(owner.params, v) && !c.isIgnored(i.at.Pos()) {
				param := &owner.summary.Params[slices.Index(owner.params, v)]
				changed = c.inherit(&param.Wait, i, wait) || changed
			}
		}
	}
	return changed
}

// originOf returns the expression from which a context has its deadline, or nil.
func (c *checker) originOf(e ast.Expr) ast.Expr {
	if k := c.callAt(e); k != nil && k.callee.is("context", "WithCancel", "WithCancelCause", "WithValue") {
		return c.originOf(k.expr.Args[0])
	}
	v := c.variableOf(e)
	if c.owners[v] == nil {
		return e
	}
	// Code often assigns to its ctx, so only the last assignment before this use counts.
	var last ast.Expr
	for _, value := range c.values[v] {
		if value == nil {
			return nil
		}
		if value.End() <= e.Pos() {
			last = value
		}
	}
	switch {
	case last == nil:
		return e
	case c.reaches(c.parents[last], v, e):
		return c.originOf(last)
	}
	return nil
}

// reaches reports whether the value of an earlier assignment or declaration of v gets to use. That
// includes the assignment in "if timeout > 0 {...}", unless the branch leaves.
func (c *checker) reaches(assignment ast.Node, v *types.Var, use ast.Node) bool {
	block := c.blockOf(assignment)
	if contains(assignment, v.Pos()) || contains(block, use.Pos()) {
		return true
	}
	branch, ok := c.parents[block].(*ast.IfStmt)
	if !ok || branch.Else != nil {
		return false
	}
	switch branch.Body.List[len(branch.Body.List)-1].(type) {
	case *ast.AssignStmt, *ast.DeferStmt:
		return contains(c.blockOf(branch), use.Pos())
	}
	return false
}

func setsDeadline(t target) bool {
	return t.is("context", "WithDeadline", "WithDeadlineCause", "WithTimeout", "WithTimeoutCause")
}
