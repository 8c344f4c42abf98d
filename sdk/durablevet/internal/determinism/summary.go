package determinism

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/analysis"
)

// FactTypes returns the types of the facts that Run exports.
func FactTypes() []analysis.Fact {
	return []analysis.Fact{new(summary), new(declaration)}
}

// summary is what a caller needs to know about a function. Its fields are exported for gob.
type summary struct {
	Module    string
	Causes    []cause  // for each hazard and fate, the one with the shortest path
	Operation *cause   // an operation that it reaches, if any
	Work      *cause   // one other than Cancel, if any
	Records   bool     // one of its operations adds to the journal, so their order matters
	Unordered bool     // its result is in the order of a map
	Streams   bool     // its result is an iterator in the order of the one that it is given
	Result    *summary // of the function that it returns; only in facts

	// Params is indexed by slot. Slot 0 is the receiver, and is unused in other functions.
	Params []parameter
}

func (*summary) AFact() {}

// parameter is what a function does with one of its parameters.
type parameter struct {
	Role       role
	Fate       fate
	Writes     []string // the fields that it assigns through the parameter; "" stands for any
	StepWrites []string // those that its steps assign
	Unordered  bool     // it calls the parameter in the order of a map
	Wait       *cause   // an operation that gets this context, and ignores its deadline
}

// param describes a slot. Without information, an argument is assumed to have an effect.
func (s *summary) param(slot int) parameter {
	if slot >= len(s.Params) {
		return parameter{Fate: escapes}
	}
	return s.Params[slot]
}

// cause is something that a function does, itself or through calls.
type cause struct {
	Hazard hazard
	Name   string   // such as "time.Now"
	Fate   fate     // of its value; escapes if it has an effect of its own
	Path   []string // the functions between the caller and the cause
	Where  string   // the file and line of the cause; "" in the catalog
}

// declaration describes a task. It is also the fact of a package variable that holds one.
type declaration struct {
	Role   role // of the function that Bind gives it, or 0 if that is not known
	Paired bool // it has a compensation
}

func (*declaration) AFact() {}

// unknown is the summary of a callee that cannot be resolved.
var unknown summary

func (c *checker) summaryOf(t target) *summary {
	switch {
	case t.local != nil:
		return &t.local.summary
	case t.result != nil:
		return t.result
	case t.object == nil:
		return &unknown
	}
	if c.imported[t.object] == nil {
		c.imported[t.object] = c.importSummary(t.object)
	}
	return c.imported[t.object]
}

func (c *checker) importSummary(fn *types.Func) *summary {
	if s := describe(fn); s != nil {
		return s
	}
	s := new(summary)
	if c.pass.ImportObjectFact(fn, s) && s.Module != c.module {
		return asLibrary(*s, fn.Signature())
	}
	return s
}

// asLibrary reduces the summary of a function in another module. A library's timers, caches and
// changes to its own state are not the application's to fix. Its operations and its I/O are, and so
// is a random value or a time that it returns.
func asLibrary(s summary, signature *types.Signature) *summary {
	causes := s.Causes
	s.Causes = nil
	for _, cause := range causes {
		switch {
		case cause.Hazard.isIO():
			s.Causes = append(s.Causes, cause)
		case cause.Fate&returned != 0 && returnsPlainValue(signature):
			cause.Fate = returned
			s.Causes = append(s.Causes, cause)
		}
	}
	if s.Result != nil {
		s.Result = asLibrary(*s.Result, underlying(signature.Results().At(0).Type()).(*types.Signature))
	}
	s.Params = slices.Clone(s.Params) // the driver shares the fact between packages
	for i := range s.Params {
		s.Params[i].Writes = nil
	}
	return &s
}

// returnsPlainValue tells a generator from a constructor, whose client or cache may well remember
// the time or a setting.
func returnsPlainValue(signature *types.Signature) bool {
	if signature.Results().Len() == 0 {
		return false
	}
	switch signature.Results().At(0).Type().Underlying().(type) {
	case *types.Pointer, *types.Interface, *types.Signature:
		return false
	}
	return true
}

func (c *checker) exportFacts() {
	for _, f := range c.functions {
		if f.object != nil && f.object.Exported() {
			f.summary.Module = c.module
			f.summary.Result = c.resultOf(f)
			c.pass.ExportObjectFact(f.object, &f.summary)
		}
	}
	scope := c.pass.Pkg.Scope()
	for _, name := range scope.Names() {
		v, ok := scope.Lookup(name).(*types.Var)
		if !ok || !v.Exported() {
			continue
		}
		if d := c.declarationOf(c.onlyValue(v), maxAliases); d != (declaration{}) {
			c.pass.ExportObjectFact(v, &d)
		}
	}
}

// resultOf returns the summary of the function that f returns, or nil.
func (c *checker) resultOf(f *function) *summary {
	if !f.returnsFunc() {
		return nil
	}
	t := c.returnedBy(f, maxAliases)
	s := *c.summaryOf(t)
	s.Module = c.module
	s.Result = nil // a function can return itself, and gob cannot encode a cycle
	s.Causes = slices.Clone(s.Causes)
	for _, source := range t.sources {
		for _, found := range c.summaryOf(source).Causes {
			s.addCause(found)
		}
	}
	return &s
}
