package determinism

import (
	"go/ast"
	"go/types"
	"slices"
)

// fate is a set of the ways in which a value can matter. Measuring a function's duration for a log
// is common and safe, so the clock is reported only if its value does more than that.
type fate uint8

const (
	harmless fate = 0 // it is at most logged
	returned fate = 1 // the caller decides
	escapes  fate = 2 // it can change what the function does
)

// flow follows one value forward through expressions, local variables and summaries. It ignores the
// order of statements.
type flow struct {
	*checker
	home *function // whose returns count as returned
	seen map[*types.Var]bool
}

func (c *checker) newFlow(home *function) flow {
	return flow{checker: c, home: home, seen: map[*types.Var]bool{}}
}

// findFates finds what becomes of f's parameters.
func (c *checker) findFates(f *function) (changed bool) {
	for slot, v := range f.params {
		param := &f.summary.Params[slot]
		if v == nil || param.Fate == returned|escapes {
			continue
		}
		if found := param.Fate | c.newFlow(f).ofVariable(v); found != param.Fate {
			param.Fate = found
			changed = true
		}
	}
	return changed
}

// ofSource returns the fate of what a call produces. Its error does not count: a function may well
// check that of os.Hostname, and only log the name.
func (w flow) ofSource(k *call) (all fate) {
	if k.callee.object != nil && k.callee.object.Name() == "Read" && w.isStandard(k.callee.path()) {
		return w.ofOutputs(k, nil)
	}
	assign, ok := w.parents[k.expr].(*ast.AssignStmt)
	if !ok || len(assign.Lhs) == len(assign.Rhs) {
		return w.of(k.expr)
	}
	for _, lhs := range assign.Lhs {
		if !isError(w.info.TypeOf(lhs)) {
			all |= w.ofStore(lhs)
		}
	}
	return all
}

// of returns the fate of an expression's value.
func (w flow) of(e ast.Expr) fate {
	switch parent := w.parents[e].(type) {
	case *ast.CallExpr:
		return w.ofArgument(parent, e)
	case *ast.IndexExpr:
		if parent.Index == e && w.isAssigned(parent) {
			return w.ofStore(parent)
		}
		return w.of(parent)
	case ast.Expr:
		return w.of(parent)
	case *ast.AssignStmt:
		return ofAssignment(w, parent.Lhs, parent.Rhs, e)
	case *ast.ValueSpec:
		return ofAssignment(w, parent.Names, parent.Values, e)
	case *ast.ReturnStmt:
		return w.ofReturn(w.enclosing(parent))
	case *ast.IfStmt:
		if w.onlyLogs(parent) {
			return harmless
		}
	case *ast.ExprStmt, *ast.DeferStmt, *ast.GoStmt, *ast.IncDecStmt:
		return harmless
	}
	return escapes
}

func ofAssignment[E ast.Expr](w flow, targets []E, values []ast.Expr, e ast.Expr) (all fate) {
	position := slices.Index(values, e)
	if position < 0 {
		return harmless // it is overwritten, not read
	}
	if len(targets) == len(values) {
		return w.ofStore(targets[position])
	}
	for _, lhs := range targets {
		all |= w.ofStore(lhs)
	}
	return all
}

func (w flow) ofReturn(from *function) fate {
	if from == w.home {
		return returned
	}
	return escapes
}

// ofStore returns the fate of a value that is assigned to lhs.
func (w flow) ofStore(lhs ast.Expr) fate {
	if isBlank(lhs) {
		return harmless
	}
	return w.ofPlace(w.placeOf(lhs))
}

func (w flow) ofPlace(p place) fate {
	switch {
	case p.variable == nil:
		return escapes
	case p.variable.Kind() == types.PackageVar, isSynchronized(p.variable.Type()):
		return harmless // statistics, as a rule
	case p.indirect && isParameter(p.variable):
		return escapes
	}
	return w.ofVariable(p.variable)
}

func (w flow) ofVariable(v *types.Var) (all fate) {
	if w.seen[v] {
		return harmless
	}
	w.seen[v] = true
	if v.Kind() == types.ResultVar {
		all = w.ofReturn(w.owners[v])
	}
	for _, use := range w.uses[v] {
		all |= w.of(use)
	}
	return all
}

// ofArgument returns the fate of e, which is an argument of a call, or its function.
func (w flow) ofArgument(expr *ast.CallExpr, e ast.Expr) fate {
	k := w.calls[expr]
	if k == nil {
		return w.ofBuiltin(expr)
	}
	slot := 0
	if i := slices.IndexFunc(k.args, func(arg argument) bool { return arg.expr == e }); i >= 0 {
		slot = k.args[i].slot
	} else if k.callee.receiver == nil {
		return w.of(expr) // a function that holds the value is called
	}
	callee := w.summaryOf(k.callee)
	switch {
	case w.isSink(k):
		return harmless
	case slices.ContainsFunc(callee.Causes, func(c cause) bool { return c.Hazard.isIO() && c.Where == "" }):
		return escapes
	case w.isLibraryOfValues(k.callee):
		return w.ofOutputs(k, e) | w.of(expr)
	case w.isOpaque(k.callee):
		// A call whose result is unused is most likely a logger or a metric behind an interface.
		// In a step, it is more likely the step's effect.
		if w.isInStep(expr) {
			return escapes
		}
		return w.of(expr)
	}
	inside := callee.param(slot).Fate
	if inside&returned != 0 {
		return inside&escapes | w.of(expr)
	}
	return inside
}

// ofBuiltin returns the fate of an argument of a builtin function or a conversion.
func (w flow) ofBuiltin(expr *ast.CallExpr) fate {
	if name := w.builtin(expr); name == "copy" || name == "delete" {
		return w.ofPlace(w.placeThrough(expr.Args[0]))
	}
	return w.of(expr)
}

// ofOutputs returns the fate of the buffers that a function of the standard library fills from its
// argument e, as in b.WriteString(e) and io.ReadFull(e, b).
func (w flow) ofOutputs(k *call, e ast.Expr) (all fate) {
	if !matches("Add Append* Copy Encode Fprint* Put* Read* Set Write*", k.callee.object.Name()) {
		return harmless
	}
	for _, arg := range k.args {
		isSource := arg.expr == e || (arg.slot == 0 && e == k.expr.Fun)
		if isSource || !isBuffer(w.info.TypeOf(arg.expr)) {
			continue
		}
		// A writer that the caller supplies is most likely the output of the application's logger.
		p := w.placeThrough(arg.expr)
		isWriter := hasUnderlying[*types.Interface](w.info.TypeOf(arg.expr))
		if p.variable != nil && !(isWriter && isParameter(p.variable)) {
			all |= w.ofPlace(p)
		}
	}
	return all
}

// isSink reports whether the call's arguments end there: in a log, a metric, the text of an error,
// or a deadline, which each attempt may set differently.
func (c *checker) isSink(k *call) bool {
	t := k.callee
	switch {
	case isLoggingPackage(t.path()), t.path() == "sync/atomic":
		return true
	case t.is("fmt", "Fprint", "Fprintf", "Fprintln"):
		stream := c.variableOf(k.expr.Args[0])
		return stream != nil && stream.Pkg().Path() == "os"
	}
	return t.is("fmt", "Print", "Printf", "Println", "Errorf") ||
		setsDeadline(t) ||
		t.is(sdkPath, "Log", "Progress", "Heartbeat")
}

// isLibraryOfValues reports whether t is assumed to compute its result from its arguments.
func (c *checker) isLibraryOfValues(t target) bool {
	if t.local != nil || t.path() == "" || c.summaryOf(t).Operation != nil {
		return false
	}
	return c.isStandard(t.path()) || (within(t.path(), sdkPath) && !takesContext(t.object.Signature()))
}

// isOpaque reports whether the fate of t's arguments is unknown, or private to another module.
func (c *checker) isOpaque(t target) bool {
	s := c.summaryOf(t)
	if t.local != nil || s.Operation != nil || within(t.path(), sdkPath) {
		return false
	}
	return s.Params == nil || s.Module != c.module
}

// isInStep reports whether n is in step code. A returned literal with a context is taken for step
// code too, since the step that runs it can be in another package.
func (c *checker) isInStep(n ast.Node) bool {
	return c.enclosing(n).isInAny(func(f *function) bool {
		_, isReturned := c.parents[f.node].(*ast.ReturnStmt)
		return f.isStep || (isReturned && takesContext(f.signature) && !f.isRoot())
	})
}

// onlyLogs reports whether it makes no difference to the job if a statement runs.
func (c *checker) onlyLogs(statement ast.Stmt) bool {
	switch s := statement.(type) {
	case nil:
		return true
	case *ast.IfStmt:
		return c.onlyLogs(s.Body) && c.onlyLogs(s.Else)
	case *ast.BlockStmt:
		return !slices.ContainsFunc(s.List, func(inner ast.Stmt) bool { return !c.onlyLogs(inner) })
	case *ast.ExprStmt:
		k := c.callAt(s.X)
		return k != nil && (c.isSink(k) || c.isInert(k))
	}
	return false
}

// isInert reports whether a call in body code is known neither to run an operation nor to assign.
func (c *checker) isInert(k *call) bool {
	if c.isInStep(k.expr) || c.isLibraryOfValues(k.callee) {
		return false
	}
	return !slices.ContainsFunc(c.appendInvocations(nil, k), func(i invocation) bool {
		return i.param != nil || c.summaryOf(i.target).Operation != nil || len(c.writesOf(i)) > 0
	})
}

// isAssigned reports whether e is on the left of an assignment.
func (c *checker) isAssigned(e ast.Expr) bool {
	assign, ok := c.parents[e].(*ast.AssignStmt)
	return ok && slices.Contains(assign.Lhs, e)
}

func isBlank(e ast.Expr) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == "_"
}

func isError(t types.Type) bool {
	return t != nil && types.Identical(t, types.Universe.Lookup("error").Type())
}

func isBuffer(t types.Type) bool {
	return isReference(t) || hasUnderlying[*types.Interface](t) ||
		isType(t, "strings", "Builder") || isType(t, "bytes", "Buffer")
}
