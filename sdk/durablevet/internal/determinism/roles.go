package determinism

import (
	"go/ast"
	"go/types"
	"slices"
)

// role is a set of the ways in which a function is run.
type role uint8

const (
	called  role = 1 << iota // as part of its caller
	stepped                  // as a step
	defined                  // as the body of a durable function
	handled                  // as the handler of a plain task
	spawned                  // on another goroutine
)

// invocation is one function that a call runs: the callee itself, or an argument that it calls.
type invocation struct {
	target
	role role // exactly one
	call *call
	at   ast.Expr   // the call, or the argument
	args []argument // as far as they are known
}

func (i invocation) isCallee() bool {
	return i.at == i.call.expr
}

// runsNow reports whether the function runs in a replay of the code that invokes it.
func (i invocation) runsNow() bool {
	return i.role == called || i.role == spawned
}

// invocations returns what the calls in f run, as far as the summaries know it yet.
func (c *checker) invocations(f *function) (all []invocation) {
	for _, k := range f.calls {
		all = c.appendInvocations(all, k)
	}
	return all
}

func (c *checker) appendInvocations(all []invocation, k *call) []invocation {
	own := called
	if _, ok := c.parents[k.expr].(*ast.GoStmt); ok {
		own = spawned
	}
	all = invocation{target: k.callee, role: own, call: k, at: k.expr, args: k.args}.appendTo(all)
	callee := c.summaryOf(k.callee)
	for _, arg := range k.args {
		roles := callee.param(arg.slot).Role.under(own)
		if arg.slot == 1 && k.callee.is(sdkPath, "Task.Bind") {
			roles = c.declarationOf(k.args[0].expr, maxAliases).Role
		}
		if roles&defined != 0 {
			roles &^= handled // the callee declares either kind, so the caller may well be right
		}
		for r := called; r <= roles; r <<= 1 {
			if roles&r != 0 {
				t := c.resolve(arg.expr, maxAliases)
				all = invocation{target: t, role: r, call: k, at: arg.expr, args: t.boundArguments()}.appendTo(all)
			}
		}
	}
	return all
}

// appendTo appends i, and the invocations of the iterators that it reads from.
func (i invocation) appendTo(all []invocation) []invocation {
	all = append(all, i)
	for _, source := range i.sources {
		all = append(all, invocation{target: source, role: i.role, call: i.call, at: i.at})
	}
	return all
}

// under returns the roles of a function that has the roles r in code which itself runs as outer.
// What a step's code calls, for example, is step code.
func (r role) under(outer role) role {
	if outer == stepped && r&spawned != 0 {
		r = r&^spawned | stepped
	}
	if r&called != 0 {
		r = r&^called | outer
	}
	return r
}

// findRoles finds the steps, the bodies and the operations that f reaches, and whether it is a
// wrapper that runs its parameters as any of these.
func (c *checker) findRoles(f *function) (changed bool) {
	addRole := func(v *types.Var, r role) {
		if f.isIn(c.owners[v]) && f.roles[v]&r != r {
			f.roles[v] |= r
			changed = true
		}
	}
	for _, i := range c.invocations(f) {
		if i.param != nil {
			addRole(i.param, i.role)
		}
		if i.local != nil {
			i.local.isStep = i.local.isStep || i.role == stepped
			i.local.isHandler = i.local.isHandler || i.role == handled
			i.local.isDefined = i.local.isDefined || i.role == defined
		}
		if i.local != nil && i.local.isLiteral() {
			for v, r := range i.local.roles {
				if c.owners[v] != i.local {
					addRole(v, r.under(i.role))
				}
			}
		}
		if i.runsNow() {
			changed = c.inheritOperation(f, i) || changed
		}
	}
	for slot, v := range f.params {
		f.summary.Params[slot].Role = f.roles[v]
	}
	return changed
}

func (c *checker) inheritOperation(f *function, i invocation) (changed bool) {
	callee := c.summaryOf(i.target)
	if callee.Records && !f.summary.Records {
		f.summary.Records = true
		changed = true
	}
	changed = c.inherit(&f.summary.Work, i, callee.Work) || changed
	return c.inherit(&f.summary.Operation, i, callee.Operation) || changed
}

// inherit stores a cause of an invoked function, if it has one, unless a shorter path is known.
func (c *checker) inherit(known **cause, i invocation, of *cause) (changed bool) {
	if of == nil {
		return false
	}
	found := c.through(i, *of)
	if *known != nil && len((*known).Path) <= len(found.Path) {
		return false
	}
	*known = &found
	return true
}

// through returns a cause of an invoked function as its invoker sees it.
func (c *checker) through(i invocation, of cause) cause {
	if of.Where == "" {
		of.Where = c.where(i.at.Pos())
	} else {
		of.Path = slices.Concat([]string{i.name}, of.Path)
	}
	return of
}
