// Package determinism implements the analyzer of package durablevet. Start with check.go.
//
// An operation is a call of package durable that a replay must meet again. Step code is what a step
// runs; a replay skips it, so it may do almost anything. Body code is the rest of a durable
// function. A root is a function that is known to be body code: it is given to Define, or it
// reaches an operation, which would panic anywhere else, and is not given to a step or plain task.
//
// Each function gets a summary, which other packages read as a fact. Only roots are blamed, so a
// helper that reads the clock stays usable in steps. False alarms cost more than misses, since
// people turn the check off: whatever cannot be resolved is silent.
//
// The analysis works on syntax and types. SSA would be more precise, but an analyzer with facts
// runs on every dependency of an application, and would have to build it for all of them.
package determinism

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
)

// checker holds what is known about one package.
type checker struct {
	*index
	pass     *analysis.Pass
	module   string
	imported map[*types.Func]*summary // from the catalog and from facts
	calls    map[*ast.CallExpr]*call
	ignored  map[line]bool
	reports  map[reportKey]string
}

// Run analyzes one package.
func Run(pass *analysis.Pass) (any, error) {
	c := &checker{
		pass:     pass,
		imported: map[*types.Func]*summary{},
		calls:    map[*ast.CallExpr]*call{},
		ignored:  map[line]bool{},
		reports:  map[reportKey]string{},
	}
	if pass.Module != nil {
		c.module = pass.Module.Path
	}
	if c.isDescribedByCatalog() {
		return nil, nil
	}
	c.index = newIndex(pass.Files, pass.TypesInfo)
	c.readIgnoreComments()
	c.resolveCalls()

	// Each phase only adds to the summaries, so it ends even with recursion. They cannot be merged,
	// because a later one also draws conclusions from what an earlier one has not found.
	c.converge(c.findRoles)
	c.converge(c.findWrites)
	c.converge(c.findFates)
	c.converge(c.findOrders)
	c.converge(c.findCauses)
	c.converge(c.findWaits)

	for _, f := range c.functions {
		c.checkPlacement(f)
		if f.isRoot() {
			c.checkCauses(f)
			c.checkOuterVariables(f)
			c.checkMapOrder(f)
			c.checkCancels(f)
		}
	}
	c.exportFacts()
	c.flushReports()
	return nil, nil
}

// converge applies update to all functions until it reports no change for any.
func (c *checker) converge(update func(*function) (changed bool)) {
	for again := true; again; {
		again = false
		for _, f := range c.functions {
			again = update(f) || again
		}
	}
}

// isDescribedByCatalog reports whether the package's source is irrelevant. Analyzing the standard
// library would find a clock or a lock behind nearly every function, even fmt.Sprintf.
func (c *checker) isDescribedByCatalog() bool {
	path := c.pass.Pkg.Path()
	if within(path, sdkPath) || isLoggingPackage(path) {
		return true
	}
	// Files that are named on the command line have no module either, but they import the SDK.
	importsModule := slices.ContainsFunc(c.pass.Pkg.Imports(), func(p *types.Package) bool {
		return !c.isStandard(p.Path())
	})
	return c.isStandard(path) && !importsModule
}

// isStandard reports whether a package is in the standard library. The application's own module may
// also have a path without a dot.
func (c *checker) isStandard(path string) bool {
	first, _, _ := strings.Cut(path, "/")
	return !strings.Contains(first, ".") && !within(path, c.module)
}

// within reports whether path is root, or a package below it.
func within(path, root string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == '/')
}
