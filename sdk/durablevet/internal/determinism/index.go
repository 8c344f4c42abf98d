package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// function is a declared function, a method or a literal of the package being analyzed.
type function struct {
	node      ast.Node // nil for the initializers of package variables
	object    *types.Func
	signature *types.Signature
	parent    *function    // the function around a literal
	params    []*types.Var // by slot, like summary.Params

	// These exclude what is in nested literals, which do not run just because they are created.
	nodes []ast.Node // statements and expressions that a rule looks at
	calls []*call

	isStep    bool
	isHandler bool                // it is the handler of a plain task
	isDefined bool                // it is the body of a durable function
	roles     map[*types.Var]role // what it does with parameters, also those of outer functions
	writes    []write             // those that its caller can observe
	findings  []finding
	summary   summary
}

func (f *function) isRoot() bool {
	return f.isDefined || (f.summary.Operation != nil && !f.isStep && !f.isHandler)
}

func (f *function) isLiteral() bool {
	_, ok := f.node.(*ast.FuncLit)
	return ok
}

func (f *function) returnsFunc() bool {
	return f.signature.Results().Len() > 0 && isFunc(f.signature.Results().At(0).Type())
}

// isIn reports whether f is outer, or a literal inside it.
func (f *function) isIn(outer *function) bool {
	return f.isInAny(func(g *function) bool { return g == outer })
}

// isInAny reports whether f or a function around it matches.
func (f *function) isInAny(match func(*function) bool) bool {
	for ; f != nil; f = f.parent {
		if match(f) {
			return true
		}
	}
	return false
}

// nodesOf returns the function's own nodes of one type, in source order.
func nodesOf[N ast.Node](f *function) (all []N) {
	for _, node := range f.nodes {
		if n, ok := node.(N); ok {
			all = append(all, n)
		}
	}
	return all
}

// index lets the rules navigate a package's syntax upward, and from a variable to its uses.
type index struct {
	info      *types.Info
	functions []*function // in source order
	byNode    map[ast.Node]*function
	byObject  map[*types.Func]*function
	parents   map[ast.Node]ast.Node
	owners    map[*types.Var]*function // of local variables and parameters
	uses      map[*types.Var][]*ast.Ident
	values    map[*types.Var][]ast.Expr // all that are assigned; nil stands for an unknown one
}

func newIndex(files []*ast.File, info *types.Info) *index {
	x := &index{
		info:     info,
		byNode:   map[ast.Node]*function{},
		byObject: map[*types.Func]*function{},
		parents:  map[ast.Node]ast.Node{},
		owners:   map[*types.Var]*function{},
		uses:     map[*types.Var][]*ast.Ident{},
		values:   map[*types.Var][]ast.Expr{},
	}
	initializers := x.addFunction(nil, types.NewSignatureType(nil, nil, nil, nil, nil, false), nil)
	for _, file := range files {
		ast.Walk(indexer{index: x, in: initializers}, file)
	}
	return x
}

// indexer visits the children of one node.
type indexer struct {
	*index
	parent ast.Node
	in     *function
}

func (v indexer) Visit(node ast.Node) ast.Visitor {
	if node == nil {
		return nil
	}
	v.parents[node] = v.parent
	switch n := node.(type) {
	case *ast.FuncDecl:
		object, ok := v.info.Defs[n.Name].(*types.Func)
		if !ok || n.Body == nil {
			return nil
		}
		v.in = v.addFunction(n, object.Signature(), nil)
		v.in.object = object
		v.byObject[object] = v.in
	case *ast.FuncLit:
		v.in = v.addFunction(n, v.info.TypeOf(n).(*types.Signature), v.in)
	case *ast.Ident:
		v.addIdent(n, v.in)
	case *ast.ValueSpec:
		v.addSpec(n)
	case *ast.AssignStmt:
		for i, lhs := range n.Lhs {
			v.addValue(lhs, valueAt(n.Rhs, i, len(n.Lhs)))
		}
		v.in.nodes = append(v.in.nodes, n)
	case *ast.RangeStmt:
		v.addValue(n.Key, nil)
		v.addValue(n.Value, nil)
		v.in.nodes = append(v.in.nodes, n)
		if isFunc(v.info.TypeOf(n.X)) { // the loop calls its iterator
			implicit := &ast.CallExpr{Fun: n.X, Rparen: n.X.End() - 1}
			v.parents[implicit] = n
			v.in.nodes = append(v.in.nodes, implicit)
		}
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			v.addValue(n.X, nil)
		}
	case *ast.SelectorExpr:
		if isRandomReader(v.info.Uses[n.Sel]) {
			v.in.nodes = append(v.in.nodes, n)
		}
	case *ast.CallExpr, *ast.DeferStmt, *ast.IncDecStmt, *ast.ReturnStmt, *ast.SelectStmt:
		v.in.nodes = append(v.in.nodes, n)
	}
	v.parent = node
	return v
}

func (x *index) addFunction(node ast.Node, signature *types.Signature, parent *function) *function {
	f := &function{node: node, signature: signature, parent: parent, roles: map[*types.Var]role{}}
	f.params = slices.AppendSeq([]*types.Var{signature.Recv()}, signature.Params().Variables())
	f.summary.Params = make([]parameter, len(f.params))
	x.functions = append(x.functions, f)
	x.byNode[node] = f
	return f
}

func (x *index) addIdent(id *ast.Ident, in *function) {
	if v, ok := x.info.Uses[id].(*types.Var); ok && !v.IsField() {
		x.uses[v] = append(x.uses[v], id)
	}
	if v, ok := x.info.Defs[id].(*types.Var); ok && !v.IsField() && in.node != nil {
		x.owners[v] = in
	}
}

func (x *index) addSpec(spec *ast.ValueSpec) {
	if len(spec.Values) == 0 {
		return
	}
	for i, name := range spec.Names {
		x.addValue(name, valueAt(spec.Values, i, len(spec.Names)))
	}
}

func (x *index) addValue(lhs, value ast.Expr) {
	if v := x.variableOf(lhs); v != nil {
		x.values[v] = append(x.values[v], value)
	}
}

// valueAt returns the expression that gives the variable at position i of count its value. A call
// with several results stands for its first one.
func valueAt(values []ast.Expr, i, count int) ast.Expr {
	if len(values) == count || i == 0 {
		return values[i]
	}
	return nil
}

// variableOf returns the variable that an expression names, or nil.
func (x *index) variableOf(e ast.Expr) *types.Var {
	var id *ast.Ident
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		id = e
	case *ast.SelectorExpr:
		id = e.Sel
	default:
		return nil
	}
	if v, ok := x.info.ObjectOf(id).(*types.Var); ok && !v.IsField() {
		return v
	}
	return nil
}

// onlyValue returns the expression that a variable always holds, or nil.
func (x *index) onlyValue(v *types.Var) ast.Expr {
	if len(x.values[v]) != 1 || isParameter(v) {
		return nil
	}
	return x.values[v][0]
}

// enclosing returns the innermost function around a node.
func (x *index) enclosing(n ast.Node) *function {
	for {
		n = x.parents[n]
		switch n.(type) {
		case nil, *ast.FuncDecl, *ast.FuncLit:
			return x.byNode[n]
		}
	}
}

// loopAround returns the outermost loop around n whose iterations share v, or nil.
func (x *index) loopAround(n ast.Node, v *types.Var) (loop ast.Node) {
	for ; n != nil; n = x.parents[n] {
		var body *ast.BlockStmt
		switch n := n.(type) {
		case *ast.ForStmt:
			body = n.Body // a variable of the clause is copied into the next iteration
		case *ast.RangeStmt:
			if contains(n, v.Pos()) {
				return loop
			}
			body = n.Body
		default:
			continue
		}
		if contains(body, v.Pos()) {
			return loop
		}
		loop = n
	}
	return loop
}

func contains(n ast.Node, pos token.Pos) bool {
	return n.Pos() <= pos && pos < n.End()
}

func isParameter(v *types.Var) bool {
	return v.Kind() == types.ParamVar || v.Kind() == types.RecvVar
}
