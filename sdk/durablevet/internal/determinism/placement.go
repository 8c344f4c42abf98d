package determinism

import (
	"fmt"
	"go/ast"
	"go/constant"
	"slices"
)

// checkPlacement reports the operations that f defers, or runs in a plain task, inside a step, or
// on another goroutine.
func (c *checker) checkPlacement(f *function) {
	for _, i := range c.invocations(f) {
		if i.role != handled && !f.isRoot() {
			continue
		}
		_, isDeferred := c.parents[i.call.expr].(*ast.DeferStmt)
		for _, place := range c.placesOf(f, i) {
			s := c.summaryOf(place.target)
			switch pos := place.at.Pos(); {
			case s.Operation == nil:
			case i.role == handled:
				c.reportPlainTask(pos, c.through(place, *s.Operation))
			case i.role == stepped:
				c.reportNested(pos, c.stepName(i.call), c.through(place, *s.Operation))
			case i.role == spawned:
				c.reportGoroutine(pos, c.through(place, *s.Operation))
			case i.role == called && isDeferred && s.Work != nil:
				c.reportDeferred(pos, c.through(place, *s.Work))
			}
		}
	}
	if f.isRoot() {
		for _, statement := range nodesOf[*ast.DeferStmt](f) {
			c.checkCleanups(statement)
		}
	}
}

// placesOf returns where to report the operations of i. In a literal, that is at the operations.
func (c *checker) placesOf(f *function, i invocation) []invocation {
	if i.local == nil || i.local == f || !i.local.isIn(f) {
		return []invocation{i}
	}
	return slices.DeleteFunc(c.invocations(i.local), func(inner invocation) bool { return !inner.runsNow() })
}

// checkCleanups reports a deferred use of a slice to which functions with operations are appended.
// Sagas are written so for other engines, and the calls of its elements cannot be resolved.
func (c *checker) checkCleanups(statement *ast.DeferStmt) {
	for n := range ast.Preorder(statement) {
		use, ok := n.(*ast.Ident)
		if !ok {
			continue
		}
		for _, value := range c.values[c.variableOf(use)] {
			grown, ok := value.(*ast.CallExpr)
			if !ok || c.builtin(grown) != "append" {
				continue
			}
			for _, element := range grown.Args[1:] {
				work := c.summaryOf(c.resolve(element, maxAliases)).Work
				if work != nil && isFunc(c.info.TypeOf(element)) {
					c.reportDeferred(use.Pos(), *work)
					return
				}
			}
		}
	}
}

// stepName describes the step that a call runs.
func (c *checker) stepName(k *call) string {
	if !k.callee.is(durablePath, "Step", "StepWith") || len(k.expr.Args) < 2 {
		return "the step of " + k.callee.name
	}
	if name := c.info.Types[k.expr.Args[1]].Value; name != nil {
		return fmt.Sprintf("step %q", constant.StringVal(name))
	}
	return "the step"
}
