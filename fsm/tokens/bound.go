package tokens

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/kernel"
)

// scopeMax limits the namespaces, and separately the queues, in a token's scope. Every call
// searches these lists.
const scopeMax = 100

// Bound is the scope of a token: the namespaces and queues that it may access. The zero value
// allows the whole cluster.
type Bound struct {
	Namespaces []string // empty means all
	Queues     []string // empty means all
}

// Whole reports whether the scope is the whole cluster.
func (b Bound) Whole() bool { return len(b.Namespaces) == 0 && len(b.Queues) == 0 }

// HasNamespace reports whether a namespace is in the scope.
func (b Bound) HasNamespace(name string) bool {
	return len(b.Namespaces) == 0 || slices.Contains(b.Namespaces, name)
}

// HasQueue reports whether a queue is in the scope.
func (b Bound) HasQueue(name string) bool {
	return len(b.Queues) == 0 || slices.Contains(b.Queues, name)
}

func (b Bound) equal(c Bound) bool {
	return slices.Equal(b.Namespaces, c.Namespaces) && slices.Equal(b.Queues, c.Queues)
}

// check rejects a scope that is malformed, or that a token with this role cannot have.
func (b Bound) check(role Role) *kernel.Refusal {
	if whose := map[Role]string{Admin: "an admin's", Join: "a joining node's"}[role]; whose != "" && !b.Whole() {
		return kernel.Refuse(kernel.CodeInvalid, "%s token applies to the whole cluster and cannot be scoped: for namespaces or queues, use the role %s", whose, Operate)
	}
	for what, names := range [...][]string{b.Namespaces, b.Queues} {
		kind := [...]string{"namespaces", "queues"}[what]
		if len(names) > scopeMax {
			return kernel.Refuse(kernel.CodeTooLarge, "the token is scoped to %d %s, the limit is %d: create several tokens", len(names), kind, scopeMax)
		}
		for i, name := range names {
			if !kernel.ValidName(name) || slices.Contains(names[:i], name) {
				return kernel.Refuse(kernel.CodeInvalid, "the %s of a token must be distinct names of 1 to 255 bytes, without control characters", kind)
			}
		}
	}
	return nil
}
