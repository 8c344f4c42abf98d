package determinism

import (
	"go/ast"
	"go/token"
	"slices"
)

// finding is a cause, and the place in this package to blame for it.
type finding struct {
	cause
	pos token.Pos
}

// findCauses finds what f does that a replay must not: it reads the clock, does I/O, and so on.
func (c *checker) findCauses(f *function) (changed bool) {
	add := func(found finding) {
		if found.Fate != harmless && !c.isIgnored(found.pos) {
			changed = f.addFinding(found) || changed
		}
	}
	for _, i := range c.invocations(f) {
		if !i.runsNow() || c.isSink(i.call) {
			continue
		}
		for _, found := range c.findingsOf(f, i) {
			// A goroutine without operations may use the clock, but its effects still repeat.
			if i.role == spawned && !found.Hazard.isIO() {
				continue
			}
			if found.Fate&returned != 0 {
				found.Fate = found.Fate&escapes | c.fateOfResult(f, i)
			}
			add(found)
		}
	}
	for _, reader := range nodesOf[*ast.SelectorExpr](f) {
		add(c.findingAt(reader, random, "rand.Reader", c.newFlow(f).of(reader)))
	}
	for _, statement := range nodesOf[*ast.SelectStmt](f) {
		if c.countCases(statement) > 1 {
			add(c.findingAt(statement, selection, "select", escapes))
		}
	}
	return changed
}

func (c *checker) findingAt(n ast.Node, h hazard, name string, f fate) finding {
	return finding{pos: n.Pos(), Hazard: h, Name: name, Fate: f, Where: c.where(n.Pos())}
}

// findingsOf returns the causes of a function that f invokes. Those of a literal in body code keep
// their places. For all others the invocation is to blame, since steps may use the function too.
func (c *checker) findingsOf(f *function, i invocation) (all []finding) {
	if g := i.local; g != nil && g.isLiteral() && !g.isRoot() {
		if g.isIn(f) || g.isInAny((*function).isRoot) {
			return slices.Clone(g.findings)
		}
	}
	for _, cause := range c.summaryOf(i.target).Causes {
		all = append(all, finding{pos: i.at.Pos(), cause: c.through(i, cause)})
	}
	return all
}

func (c *checker) fateOfResult(f *function, i invocation) fate {
	if !i.isCallee() {
		return escapes // the callee that gets the result of its callback is not followed
	}
	return c.newFlow(f).ofSource(i.call)
}

// addFinding records a finding, unless f has an equal one with a path that is no longer.
func (f *function) addFinding(found finding) (changed bool) {
	i := slices.IndexFunc(f.findings, func(old finding) bool { return old.pos == found.pos && old.isLike(found.cause) })
	switch {
	case i < 0:
		f.findings = append(f.findings, found)
	case len(found.Path) < len(f.findings[i].Path):
		f.findings[i] = found
	default:
		return false
	}
	if !f.isRoot() { // the findings of a root are reported there, and not again at its callers
		f.summary.addCause(found.cause)
	}
	return true
}

func (s *summary) addCause(found cause) {
	i := slices.IndexFunc(s.Causes, found.isLike)
	if i < 0 {
		s.Causes = append(s.Causes, found)
	} else if len(found.Path) < len(s.Causes[i].Path) {
		s.Causes[i] = found
	}
}

func (a cause) isLike(b cause) bool {
	return a.Hazard == b.Hazard && a.Fate == b.Fate
}

// countCases counts the cases of a select that can race, which excludes a context's cancellation.
func (c *checker) countCases(statement *ast.SelectStmt) (count int) {
	for _, clause := range statement.Body.List {
		if comm := clause.(*ast.CommClause).Comm; comm != nil && !c.awaitsCancellation(comm) {
			count++
		}
	}
	return count
}

func (c *checker) awaitsCancellation(comm ast.Stmt) bool {
	statement, ok := comm.(*ast.ExprStmt)
	if !ok {
		return false
	}
	k := c.callAt(ast.Unparen(statement.X).(*ast.UnaryExpr).X)
	return k != nil && k.callee.is("context", "Context.Done")
}

func (c *checker) checkCauses(f *function) {
	for _, found := range f.findings {
		c.reportCause(found.pos, found.cause)
	}
}
