package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// checkOuterVariables reports the variables that a step of f assigns, and that are read afterwards.
func (c *checker) checkOuterVariables(f *function) {
	for _, i := range c.invocations(f) {
		for _, w := range c.stepWritesOf(i) {
			if !c.belongsToJob(w.variable) {
				continue
			}
			lost := lostWrite{checker: c, write: w, step: i.call.expr, code: i.at}
			if i.role == stepped && i.local != nil && i.local.isLiteral() && i.factory == nil {
				lost.code = i.local.node
			}
			lost.loop = c.loopAround(lost.step, w.variable)
			if lost.isRead() {
				c.reportOuterVariable(w, c.stepName(i.call))
			}
		}
	}
}

// belongsToJob reports whether each replay creates its own v. The receiver of a method that is
// given to Define is a service, which all jobs share.
func (c *checker) belongsToJob(v *types.Var) bool {
	owner := c.owners[v]
	if owner == nil || !owner.isRoot() || isSynchronized(v.Type()) {
		return false
	}
	return v.Kind() != types.RecvVar || !owner.isDefined
}

// lostWrite is a write that a replay skips.
type lostWrite struct {
	*checker
	write
	step ast.Node // the call that runs the step
	code ast.Node // the step's function
	loop ast.Node // which repeats the step with the same variable, or nil
}

// isRead reports whether anything but a log can see the value.
func (w lostWrite) isRead() bool {
	owner := w.owners[w.variable]
	for _, use := range w.uses[w.variable] {
		if w.reaches(use) && w.readsField(use, owner, map[*function]bool{}) {
			return true
		}
	}
	if w.variable.Kind() != types.ResultVar {
		return false
	}
	return slices.ContainsFunc(nodesOf[*ast.ReturnStmt](owner), func(r *ast.ReturnStmt) bool {
		return len(r.Results) == 0 && w.reaches(r)
	})
}

// reaches reports whether the value can still be in the variable when read runs.
func (w lostWrite) reaches(read ast.Node) bool {
	inStep := contains(w.step, read.Pos()) || contains(w.code, read.Pos())
	isLater := !inStep && (read.Pos() >= w.step.End() || w.isDeferred(read))
	inNextIteration := w.loop != nil && contains(w.loop, read.Pos())
	if !isLater && !inNextIteration {
		return false
	}
	return !slices.ContainsFunc(w.uses[w.variable], func(use *ast.Ident) bool {
		assign := w.overwrite(use)
		return assign != nil && w.intervenes(assign, read, isLater)
	})
}

// intervenes reports whether an assignment always runs between the step and a read, which is either
// later in the same iteration, or in the next one.
func (w lostWrite) intervenes(assign *ast.AssignStmt, read ast.Node, isLater bool) bool {
	block := w.blockOf(assign)
	afterStep := assign.End() >= w.step.End()
	beforeRead := assign.End() <= read.Pos()
	followsStep := afterStep && contains(block, w.step.Pos())
	precedesRead := beforeRead && contains(block, read.Pos())
	if isLater {
		return (followsStep && (beforeRead || w.isDeferred(read))) || (precedesRead && afterStep)
	}
	return contains(w.loop, assign.Pos()) && (followsStep || precedesRead)
}

// overwrite returns the assignment in which use replaces the written value, or nil.
func (w lostWrite) overwrite(use *ast.Ident) *ast.AssignStmt {
	var lhs ast.Expr = use
	if selector, ok := w.parents[use].(*ast.SelectorExpr); ok && selector.Sel.Name == w.field {
		lhs = selector
	}
	if !w.isAssigned(lhs) {
		return nil
	}
	assign := w.parents[lhs].(*ast.AssignStmt)
	if assign.Tok != token.ASSIGN && assign.Tok != token.DEFINE {
		return nil
	}
	return assign
}

// blockOf returns the statement list in which a statement runs unconditionally.
func (c *checker) blockOf(statement ast.Node) ast.Node {
	switch parent := c.parents[statement].(type) {
	case *ast.IfStmt, *ast.SwitchStmt, *ast.LabeledStmt:
		return c.parents[parent]
	default:
		return parent
	}
}

// isDeferred reports whether n is in a deferred literal. A deferred call's arguments are not: they
// are evaluated at once.
func (c *checker) isDeferred(n ast.Node) bool {
	return c.enclosing(n).isInAny(func(f *function) bool {
		call, ok := c.parents[f.node].(*ast.CallExpr)
		_, isDeferred := c.parents[call].(*ast.DeferStmt)
		return ok && isDeferred
	})
}

// readsField reports whether a use of the variable can depend on the written field. It looks into
// the package's methods, so that a struct whose steps fill it can still be used for other things.
func (w lostWrite) readsField(use *ast.Ident, in *function, seen map[*function]bool) bool {
	if selector, ok := w.parents[use].(*ast.SelectorExpr); ok && w.field != "" {
		field := w.firstField(selector)
		if field != "" && field != w.field {
			return false
		}
		if method := w.resolve(selector, maxAliases).local; method != nil && field == "" {
			if seen[method] {
				return false
			}
			seen[method] = true
			return slices.ContainsFunc(w.uses[method.params[0]], func(inner *ast.Ident) bool {
				return w.readsField(inner, method, seen)
			})
		}
	}
	flow := w.newFlow(in)
	flow.seen[w.variable] = true // what flows back into the variable is judged by its other reads
	return flow.of(use) != harmless
}
