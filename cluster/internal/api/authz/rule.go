package authz

import "github.com/fanfold/fanfold/fsm"

// Roles is a set of roles. Sets combine with the | operator.
type Roles uint16

// Each set holds the roles that include the named permission.
const (
	Admin   Roles = 1 << fsm.RoleAdmin
	Operate       = Admin | 1<<fsm.RoleOperate
	Submit        = Operate | 1<<fsm.RoleSubmit
	Read          = Submit | 1<<fsm.RoleRead
	Metrics       = Read | 1<<fsm.RoleMetrics
	Join          = Admin | 1<<fsm.RoleJoin
	Backup        = Admin | 1<<fsm.RoleBackup
	Work          = Backup | 1<<fsm.RoleWork
)

// Has reports whether role is in the set.
func (r Roles) Has(role fsm.Role) bool { return r&(1<<role) != 0 }

// Scope says what a call affects, and so how it is checked against a token that is scoped to
// namespaces or queues.
type Scope uint8

const (
	// Cluster calls affect the whole cluster or a whole namespace. Tokens that are scoped to
	// namespaces are rejected. Those that are scoped to queues may only read.
	Cluster Scope = iota
	// Namespace calls affect the namespace that their request names.
	Namespace
	// PerJob calls carry several jobs. The handler checks, and may reject, each job separately.
	PerJob
	// Unscoped calls reveal nothing that one namespace keeps from another.
	Unscoped
)

// A Rule says who may make a call. The zero Rule permits no role.
type Rule struct {
	Roles Roles
	Scope Scope
	Audit bool // the call is recorded in the audit log
	// Status marks the call for a node's status. The leader polls it while the node joins, so a node
	// must answer it before it can check tokens.
	Status bool
}

// changesCluster reports whether the call changes the whole cluster or a whole namespace. All such
// changes are audited, and no read of that scope is.
func (p Rule) changesCluster() bool { return p.Scope == Cluster && p.Audit }
