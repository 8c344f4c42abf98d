package determinism

import (
	"go/ast"
	"go/types"
	"slices"
)

// maxAliases limits how many variables are followed to a function. They can form a cycle.
const maxAliases = 8

// target is what an expression of function type refers to. The zero value is unresolved.
type target struct {
	name     string
	local    *function   // if its source is in this package
	object   *types.Func // unless it is a literal or a parameter
	param    *types.Var  // if the caller of an enclosing function supplies it
	receiver ast.Expr    // of a method value
	unbound  bool        // it is a method expression, whose first argument is the receiver
	factory  *ast.CallExpr
	result   *summary // if a function of another package has returned it
	sources  []target // the iterators that it was built from, which run when it does
}

// call is a call of a function, and not of a builtin or a conversion.
type call struct {
	expr   *ast.CallExpr
	callee target
	args   []argument
}

// argument is an expression, and the slot of the parameter that receives it.
type argument struct {
	slot int
	expr ast.Expr
}

func (c *checker) resolveCalls() {
	for _, f := range c.functions {
		for _, expr := range nodesOf[*ast.CallExpr](f) {
			if fun := c.info.Types[expr.Fun]; fun.IsType() || fun.IsBuiltin() {
				continue
			}
			k := &call{expr: expr, callee: c.resolve(expr.Fun, maxAliases)}
			k.args = c.arguments(expr, k.callee)
			f.calls = append(f.calls, k)
			c.calls[expr] = k
		}
	}
}

func (c *checker) arguments(expr *ast.CallExpr, callee target) []argument {
	args := callee.boundArguments()
	last := len(expr.Args)
	if signature, ok := c.info.TypeOf(expr.Fun).Underlying().(*types.Signature); ok {
		last = signature.Params().Len()
	}
	for i, arg := range expr.Args {
		slot := min(i+1, last) // variadic arguments share a slot
		if callee.unbound {
			slot--
		}
		args = append(args, argument{slot: slot, expr: arg})
	}
	return args
}

func (t target) boundArguments() []argument {
	if t.receiver == nil {
		return nil
	}
	return []argument{{slot: 0, expr: t.receiver}}
}

// resolve returns the function that e refers to, through at most depth variables.
func (c *checker) resolve(e ast.Expr, depth int) target {
	if depth == 0 {
		return target{}
	}
	switch e := ast.Unparen(e).(type) {
	case *ast.FuncLit:
		return target{name: "a function literal", local: c.byNode[e]}
	case *ast.IndexExpr: // an instantiation; a slice or map of functions resolves to nothing
		if isFunc(c.info.TypeOf(e.X)) {
			return c.resolve(e.X, depth)
		}
	case *ast.IndexListExpr:
		return c.resolve(e.X, depth)
	case *ast.Ident:
		return c.resolveObject(c.info.Uses[e], depth)
	case *ast.SelectorExpr:
		t := c.resolveObject(c.info.Uses[e.Sel], depth)
		if selection := c.info.Selections[e]; selection != nil {
			t.unbound = selection.Kind() == types.MethodExpr
			if selection.Kind() == types.MethodVal {
				t.receiver = e.X
			}
		}
		return t
	case *ast.CallExpr:
		return c.resolveResult(e, depth)
	}
	return target{}
}

func (c *checker) resolveObject(object types.Object, depth int) target {
	switch object := object.(type) {
	case *types.Func:
		fn := object.Origin()
		return target{name: c.displayName(fn), object: fn, local: c.byObject[fn]}
	case *types.Var:
		if isParameter(object) && len(c.values[object]) == 0 {
			return target{name: object.Name(), param: object}
		}
		if object.Kind() == types.PackageVar && object.Exported() {
			return target{} // any package can assign it
		}
		t := c.resolve(c.onlyValue(object), depth-1)
		if t.object == nil {
			t.name = object.Name()
		}
		return t
	}
	return target{}
}

// resolveResult resolves a conversion, or a call of a function that returns a function, which is
// the usual way to build an iterator or a step.
func (c *checker) resolveResult(e *ast.CallExpr, depth int) target {
	if c.info.Types[e.Fun].IsType() {
		return c.resolve(e.Args[0], depth)
	}
	factory := c.resolve(e.Fun, depth-1)
	t := target{result: c.summaryOf(factory).Result}
	if factory.local != nil {
		t = c.returnedBy(factory.local, depth-1)
	}
	t.name = factory.name
	if t.local != nil && t.local.isLiteral() && t.local.parent == factory.local {
		t.factory = e
	}
	for _, arg := range e.Args {
		if isIterator(c.info.TypeOf(arg)) && isIterator(c.info.TypeOf(e)) {
			t.sources = append(t.sources, c.resolve(arg, depth-1).withSources()...)
		}
	}
	return t
}

// returnedBy resolves what f returns last. Earlier returns are mostly for errors and empty inputs.
func (c *checker) returnedBy(f *function, depth int) target {
	returns := nodesOf[*ast.ReturnStmt](f)
	if len(returns) == 0 || len(returns[len(returns)-1].Results) == 0 {
		return target{}
	}
	return c.resolve(returns[len(returns)-1].Results[0], depth)
}

func (t target) withSources() []target {
	sources := t.sources
	t.sources = nil
	return append([]target{t}, sources...)
}

// declarationOf returns what is known about the task that e is.
func (c *checker) declarationOf(e ast.Expr, depth int) (d declaration) {
	if depth == 0 {
		return d
	}
	if v := c.variableOf(e); v != nil {
		if v.Pkg() == c.pass.Pkg {
			return c.declarationOf(c.onlyValue(v), depth-1)
		}
		c.pass.ImportObjectFact(v, &d)
		return d
	}
	switch k := c.callAt(e); {
	case k == nil:
	case k.callee.is(sdkPath, "Task.With", "Task.WithChore", "WithUndo"):
		d = c.declarationOf(k.args[0].expr, depth-1)
		d.Paired = d.Paired || k.callee.is(sdkPath, "WithUndo")
	case k.callee.is(sdkPath, "Declare", "NewTask"):
		d.Role = handled
	case k.callee.is(durablePath, "Declare", "Define"):
		d.Role = defined
	}
	return d
}

// callAt returns the call that e is, or nil.
func (c *checker) callAt(e ast.Expr) *call {
	expr, _ := ast.Unparen(e).(*ast.CallExpr)
	return c.calls[expr]
}

// builtin returns the name of the builtin function that e calls, or "".
func (c *checker) builtin(e *ast.CallExpr) string {
	if id, ok := ast.Unparen(e.Fun).(*ast.Ident); ok && c.info.Types[e.Fun].IsBuiltin() {
		return id.Name
	}
	return ""
}

// is reports whether t is one of the named functions of a package. A method is "Type.Name".
func (t target) is(path string, names ...string) bool {
	return t.path() == path && slices.Contains(names, memberName(t.object))
}

// path returns the import path of the target's package, or "".
func (t target) path() string {
	if t.object == nil || t.object.Pkg() == nil {
		return ""
	}
	return t.object.Pkg().Path()
}

func (c *checker) displayName(fn *types.Func) string {
	if fn.Pkg() == nil || fn.Pkg() == c.pass.Pkg {
		return memberName(fn)
	}
	return fn.Pkg().Name() + "." + memberName(fn)
}

func memberName(fn *types.Func) string {
	if receiver := fn.Signature().Recv(); receiver != nil {
		if name := typeName(receiver.Type()); name != nil {
			return name.Name() + "." + fn.Name()
		}
	}
	return fn.Name()
}

// typeName returns the name of a type, or of the type that it points to, or nil.
func typeName(t types.Type) *types.TypeName {
	if named, ok := pointee(t).(*types.Named); ok {
		return named.Obj()
	}
	return nil
}

// pointee returns the type that t points to, or else t.
func pointee(t types.Type) types.Type {
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		t = pointer.Elem()
	}
	return types.Unalias(t)
}

// isType reports whether t is the named type, or points to it.
func isType(t types.Type, path, name string) bool {
	object := typeName(t)
	return object != nil && object.Name() == name && object.Pkg() != nil && object.Pkg().Path() == path
}

func isFunc(t types.Type) bool {
	return hasUnderlying[*types.Signature](t)
}

// isIterator reports whether t has the form of iter.Seq or iter.Seq2.
func isIterator(t types.Type) bool {
	if !isFunc(t) {
		return false
	}
	signature := underlying(t).(*types.Signature)
	return signature.Results().Len() == 0 && signature.Params().Len() == 1 && isFunc(signature.Params().At(0).Type())
}

func hasUnderlying[T types.Type](t types.Type) bool {
	if t == nil {
		return false
	}
	_, ok := underlying(t).(T)
	return ok
}

// underlying is like t.Underlying, but takes a type parameter for the first type that it allows.
// Where code ranges over a value or calls it, the compiler has checked that the others are alike.
func underlying(t types.Type) types.Type {
	switch u := t.Underlying().(type) {
	case *types.Union:
		return underlying(u.Term(0).Type())
	case *types.Interface:
		for embedded := range u.EmbeddedTypes() {
			if first := underlying(embedded); !types.IsInterface(first) {
				return first
			}
		}
	}
	return t.Underlying()
}

// takes reports whether a function has a parameter or a receiver of the named type.
func takes(signature *types.Signature, path, name string) bool {
	for param := range signature.Params().Variables() {
		if isType(param.Type(), path, name) {
			return true
		}
	}
	return signature.Recv() != nil && isType(signature.Recv().Type(), path, name)
}

func takesContext(signature *types.Signature) bool {
	return takes(signature, "context", "Context")
}
