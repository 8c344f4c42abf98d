package authz

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/people"
	"github.com/fanfold/fanfold/fsm"
)

// CodeUnauthenticated is the error code for a caller without valid credentials.
const CodeUnauthenticated = "UNAUTHENTICATED"

// CodeForbidden is the error code for an authenticated caller that may not make a call.
const CodeForbidden = "FORBIDDEN"

// An Actor is the caller of a request, with its permissions. A nil Actor may do everything and is
// not audited.
type Actor struct {
	Identity Identity
	required bool // the cluster requires authentication; otherwise everything is permitted
	Role     fsm.Role
	Scope    fsm.Bound
}

// Identity names an actor. A node sends it along when it forwards a call.
type Identity struct {
	Token       string `json:"token,omitempty"`       // the token's name
	Certificate string `json:"certificate,omitempty"` // the name in the client certificate
	From        string `json:"from,omitempty"`        // the client's address

	// A user who has signed in has a name, and the role and namespaces that the rules of the called
	// node assign.
	Person     string   `json:"person,omitempty"`
	Role       fsm.Role `json:"role,omitempty"`
	Namespaces []string `json:"namespaces,omitempty"`

	// secret is a token that this node did not check because it knows no tokens. The leader may
	// already have applied the first one, so the secret is forwarded.
	secret string
}

// signedIn returns the actor for a user who has signed in.
func (who Identity) signedIn(as people.Person, r people.Rule) *Actor {
	who.Person = as.Name
	who.Role, who.Namespaces = r.Role, r.Namespaces
	return who.person()
}

func (who Identity) person() *Actor {
	return &Actor{Identity: who, required: true, Role: who.Role, Scope: fsm.Bound{Namespaces: who.Namespaces}}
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
	return &Actor{Identity: who, required: true, Role: t.Role, Scope: t.Bound}
}

// Unlimited reports whether the role alone decides what the actor may do.
func (a *Actor) Unlimited() bool { return a.Scope.Whole() && a.Role != fsm.RoleBackup }

type actorKey struct{}

// FromContext returns the actor of a request, or nil.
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
	case a == nil || !a.required:
	case !p.Roles.Has(a.Role):
		return no("has the role %s, which does not permit this call%s", a.Role, roleHint(a.Role, p.Roles))
	case p.Scope == Cluster && len(a.Scope.Namespaces) > 0:
		return no("is scoped to %s, but this call affects the whole cluster", listNames("namespace", a.Scope.Namespaces))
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

// ScopedToQueues reports whether the actor's token is limited to certain queues. a may be nil.
func (a *Actor) ScopedToQueues() bool { return a != nil && len(a.Scope.Queues) > 0 }

// isBackupTask reports whether a token with the role backup may run a task.
func isBackupTask(name string) bool {
	rest, ok := strings.CutPrefix(name, "backup")
	return ok && (rest == "" || strings.ContainsAny(rest[:1], "._/-"))
}
