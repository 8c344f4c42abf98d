package authz

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/fsm"
)

// CodeUnauthenticated is the error code for a caller without valid credentials.
const CodeUnauthenticated = "UNAUTHENTICATED"

// CodeForbidden is the error code for an authenticated caller that may not make a call.
const CodeForbidden = "FORBIDDEN"

// codeNoLeader is the error code for a call that this node cannot judge now. Clients retry it, and
// try other nodes.
const codeNoLeader = "NO_LEADER"

var errNoCaller = &fsm.Refusal{Code: CodeUnauthenticated, Message: "authentication required: the call has no caller"}

// An Actor is the caller of a request, with its permissions. It is immutable. A nil or zero Actor
// may do nothing.
type Actor struct {
	Identity Identity
	Role     fsm.Role
	Scope    fsm.Bound

	basis     basis
	createdMS int64 // of its token
	// secret is the token of an unchecked caller. The leader may already have applied the first
	// token, so the secret is forwarded.
	secret string
}

// basis is the reason why an actor was admitted.
type basis uint8

const (
	// byRole actors have presented a token or signed in. Their role and scope apply.
	byRole basis = iota + 1
	// exempt actors need no token: nodes, the application that embeds the node, and all callers of a
	// node that ignores tokens.
	exempt
	// unchecked actors were admitted by a node without tokens. They may do everything, but only on a
	// node that has no tokens either.
	unchecked
	// statusOnly actors were admitted by a node that has missed the cluster's tokens, to read the
	// brief status.
	statusOnly
)

// anyone is the actor of most requests to a cluster without tokens, which then allocate none.
var anyone = &Actor{basis: unchecked}

// Identity names an actor. A node sends it along when it forwards a call.
type Identity struct {
	Token       string `json:"token,omitempty"`       // the token's name
	Fingerprint string `json:"fingerprint,omitempty"` // tells the token from others that had its name
	Certificate string `json:"certificate,omitempty"` // the name in the client certificate
	From        string `json:"from,omitempty"`        // the client's address
	Node        string `json:"node,omitempty"`        // the node whose certificate the caller presented

	// A user who has signed in has a name, and the role and namespaces that the rules of the called
	// node assign.
	Person     string   `json:"person,omitempty"`
	Role       fsm.Role `json:"role,omitempty"`
	Namespaces []string `json:"namespaces,omitempty"`
}

// signedIn returns the actor for a user who has signed in.
func (who Identity) signedIn(as sso.Person, r sso.Rule) *Actor {
	who.Person = as.Name
	who.Role, who.Namespaces = r.Role, r.Namespaces
	return who.person()
}

func (who Identity) person() *Actor {
	return &Actor{Identity: who, basis: byRole, Role: who.Role, Scope: fsm.Bound{Namespaces: who.Namespaces}}
}

// subject names the actor at the start of an error message.
func (who *Identity) subject() string {
	if who.Person != "" {
		return who.Person
	}
	return "the token " + who.Token
}

// Name returns the name of the user or token, as it is recorded in audit events and signals. It is
// empty for an unauthenticated caller.
func (who *Identity) Name() string { return cmp.Or(who.Person, who.Token) }

// withToken returns the actor that holds t.
func (who Identity) withToken(t fsm.Token) *Actor {
	who.Token = t.Name
	who.Fingerprint = fingerprint(t)
	return &Actor{Identity: who, basis: byRole, Role: t.Role, Scope: t.Bound, createdMS: t.CreatedMS}
}

// fingerprint identifies a token's secret. The creation time would not do: a token can be revoked
// and created again within one millisecond. It is only part of the hash, because the node secret is
// derived from the whole.
func fingerprint(t fsm.Token) string { return hex.EncodeToString(t.Sum[:8]) }

// StatusOnly reports whether the actor may read only the brief status of the cluster.
func (a *Actor) StatusOnly() bool { return a.basis == statusOnly }

// Unlimited reports whether the role alone decides what the actor may do.
func (a *Actor) Unlimited() bool { return a.Scope.Whole() && a.Role != fsm.RoleBackup }

type actorKey struct{}

// FromContext returns the actor of a request. It is nil for a public path.
func FromContext(ctx context.Context) *Actor {
	a, _ := ctx.Value(actorKey{}).(*Actor)
	return a
}

// attachTo returns a copy of r whose context holds a.
func (a *Actor) attachTo(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), actorKey{}, a))
}

// A Target is what a call affects within one namespace.
type Target struct {
	Namespace string
	Queues    []string // that the call changes, serves or submits to
	Tasks     []string // that the caller will run
	ID        string   // of a job or batch; a caller outside the namespace gets NOT_FOUND
}

// Check returns nil if the actor may make a call with rule p on the given target. Every
// authorization decision is made here. The target is nil if it is not known yet or does not matter.
func (a *Actor) Check(p Rule, at *Target) *fsm.Refusal {
	no := func(why string, args ...any) *fsm.Refusal {
		return &fsm.Refusal{Code: CodeForbidden, Message: a.Identity.subject() + " " + fmt.Sprintf(why, args...)}
	}
	switch {
	case a == nil || a.basis == 0:
		return errNoCaller
	case a.basis == statusOnly && !p.Status:
		return ErrMissedTokens
	case a.basis != byRole:
	case !p.Roles.Has(a.Role):
		return no("has the role %s, which does not permit this call%s", a.Role, roleHint(a.Role, p.Roles))
	case p.Scope == Cluster && len(a.Scope.Namespaces) > 0:
		return no("is scoped to %s, but this call affects the whole cluster", listNames("namespace", a.Scope.Namespaces))
	case p.changesCluster() && a.ScopedToQueues():
		return no("is scoped to %s, but this call affects all queues", listNames("queue", a.Scope.Queues))
	case at == nil || p.Scope == Unscoped:
	case !a.Scope.HasNamespace(at.Namespace) && at.ID != "":
		return &fsm.Refusal{Code: fsm.CodeNotFound, Message: fmt.Sprintf("no %s in namespace %.64s: %s is scoped to %s",
			at.ID, at.Namespace, a.Identity.subject(), listNames("namespace", a.Scope.Namespaces))}
	case !a.Scope.HasNamespace(at.Namespace):
		return no("is scoped to %s, not %.64s: specify one of those",
			listNames("namespace", a.Scope.Namespaces), cmp.Or(at.Namespace, "all"))
	case a.Role == fsm.RoleBackup && slices.ContainsFunc(at.Tasks, func(task string) bool { return !isBackupTask(task) }):
		return no("has the role backup, which runs only tasks named backup or backup.*")
	default:
		if i := slices.IndexFunc(at.Queues, func(q string) bool { return !a.Scope.HasQueue(q) }); i >= 0 {
			return no("is scoped to %s, not %.64s", listNames("queue", a.Scope.Queues), at.Queues[i])
		}
	}
	return nil
}

// roleHint tells an application that both submits and runs tasks, and has one token, about the
// second.
func roleHint(has fsm.Role, permitted Roles) string {
	switch {
	case has == fsm.RoleWork && permitted.Has(fsm.RoleSubmit):
		return ": pass this token as FANFOLD_WORKER_TOKEN, and one with the role submit as FANFOLD_TOKEN"
	case Read.Has(has) && permitted == Work:
		return ": a worker needs a token with the role work, as FANFOLD_WORKER_TOKEN"
	}
	return ""
}

// listNames formats the first few names of a token's scope for an error message.
func listNames(what string, names []string) string {
	const most = 5
	if len(names) > 1 {
		what += "s"
	}
	text := "the " + what + " " + strings.Join(names[:min(len(names), most)], ", ")
	if more := len(names) - most; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// ScopedToQueues reports whether the actor's token is limited to certain queues.
func (a *Actor) ScopedToQueues() bool { return len(a.Scope.Queues) > 0 }

// isBackupTask reports whether a token with the role backup may run a task.
func isBackupTask(name string) bool {
	rest, ok := strings.CutPrefix(name, "backup")
	return ok && (rest == "" || strings.ContainsAny(rest[:1], "._/-"))
}
