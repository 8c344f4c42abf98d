package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/people"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// codeForbidden: the node knows who calls, and that may not.
const codeForbidden = "FORBIDDEN"

// actor is whose call it is, as far as the cluster asks for that. nil may do everything, and nobody wants to know who it is.
type actor struct {
	by    identity
	asked bool // for a token: without one, it may do everything
	role  fsm.Role
	bound fsm.Bound
}

// identity is how an actor is known to others. A node that passes a call on says it of its caller.
type identity struct {
	Token       string `json:"token,omitempty"`       // its name
	Certificate string `json:"certificate,omitempty"` // whose it is
	From        string `json:"from,omitempty"`        // address

	// Of somebody who has signed in: a name, and what the rules of the node that was called let them do.
	Person     string   `json:"person,omitempty"`
	Role       fsm.Role `json:"role,omitempty"`
	Namespaces []string `json:"namespaces,omitempty"`

	secret string // that nobody has asked for yet: this node may not have heard of the first token, and the leader has
}

func (s *server) identityOf(r *http.Request) identity {
	return identity{Certificate: whoCalls(r).Name, From: s.cfg.People.From(r)}
}

// signedIn is the actor who has signed in.
func (who identity) signedIn(as people.Person, r people.Rule) *actor {
	who.Person, who.Role, who.Namespaces = as.Name, r.Role, r.Namespaces
	return who.person()
}

func (who identity) person() *actor {
	return &actor{by: who, asked: true, role: who.Role, bound: fsm.Bound{Namespaces: who.Namespaces}}
}

// name is how an actor is spoken of.
func (who *identity) name() string {
	if who.Person != "" {
		return who.Person
	}
	return "the token " + who.Token
}

// noted is the name by which an actor is known to those who read of him later; "": it is nobody's business, or a stranger's.
func (who *identity) noted() string { return cmp.Or(who.Person, who.Token) }

// with is the actor who holds a token.
func (who identity) with(t fsm.Token) *actor {
	who.Token = t.Name
	return &actor{by: who, asked: true, role: t.Role, bound: t.Bound}
}

// unlimited reports whether the role alone decides what the actor may do.
func (a *actor) unlimited() bool { return a.bound.Whole() && a.role != fsm.RoleBackup }

type actorKey struct{}

func actorOf(ctx context.Context) *actor {
	a, _ := ctx.Value(actorKey{}).(*actor)
	return a
}

func (a *actor) in(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), actorKey{}, a))
}

// place is what a call is about, where that is in a namespace.
type place struct {
	namespace string
	queues    []string // that it changes, serves or puts jobs into
	tasks     []string // that it runs
	id        string   // of a job or a batch: to who may not see it, it is not there
}

// refusal is the one place that decides: nil if somebody with this token may make a call with this permit, about this place. at is nil where
// that is not known yet, or does not matter.
func (a *actor) refusal(p authz.Rule, at *place) *fsm.Refusal {
	no := func(why string, args ...any) *fsm.Refusal {
		return refuse(codeForbidden, a.by.name()+" "+fmt.Sprintf(why, args...))
	}
	switch {
	case a == nil || !a.asked:
	case !p.Roles.Has(a.role):
		return no("has the role %s, which does not permit this call", a.role)
	case p.Scope == authz.Cluster && len(a.bound.Namespaces) > 0:
		return no("is scoped to %s, but this call affects the whole cluster", some("namespace", a.bound.Namespaces))
	case at == nil || p.Scope == authz.Unscoped:
	case !a.bound.HasNamespace(at.namespace) && at.id != "":
		return refuse(fsm.CodeNotFound, fmt.Sprintf("no %s in namespace %.64s: %s is scoped to %s", at.id, at.namespace, a.by.name(), some("namespace", a.bound.Namespaces)))
	case !a.bound.HasNamespace(at.namespace):
		return no("is scoped to %s, not %.64s: specify one of those", some("namespace", a.bound.Namespaces), cmp.Or(at.namespace, "all"))
	case a.role == fsm.RoleBackup && slices.ContainsFunc(at.tasks, func(task string) bool { return !isBackupTask(task) }):
		return no("has the role backup, which runs only tasks named backup or backup.*")
	default:
		if i := slices.IndexFunc(at.queues, func(q string) bool { return !a.bound.HasQueue(q) }); i >= 0 {
			return no("is scoped to %s, not %.64s", some("queue", a.bound.Queues), at.queues[i])
		}
	}
	return nil
}

// some names the first of those that a token is bounded to.
func some(what string, names []string) string {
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

// may refuses a call that its caller may not make. Handlers ask it, because pages call them directly, and because only a message says what it is
// about.
func (s *server) may(ctx context.Context, msg proto.Message) error {
	a := actorOf(ctx)
	if a == nil {
		return nil
	}
	p := policyByRequest[msg.ProtoReflect().Descriptor().FullName()]
	var at *place
	if p.scope == authz.Namespace && !a.unlimited() {
		if at = s.place(a, msg, p); at != nil {
			at.queues = append(at.queues, s.reachedQueues(a, at.namespace, p.queues, msg)...)
		}
	}
	if r := a.refusal(p.rule(), at); r != nil {
		return r
	}
	return nil
}

// mayAdd refuses a job that a caller may not put where it belongs. It may replace the job's graph (pinQueues).
func (s *server) mayAdd(a *actor, j *apiv1.Job) error {
	if a == nil || a.bound.Whole() {
		return nil
	}
	at := &place{namespace: namespaceOr(j.GetNamespace())}
	at.queues = slices.Concat(s.pinQueues(a, at.namespace, &j.Graph), s.reachedQueues(a, at.namespace, submissionQueues, j))
	if r := a.refusal(policyByPath[apiv1connect.FanfoldSubmitJobsProcedure].rule(), at); r != nil {
		return r
	}
	return nil
}

func namespaceOr(name string) string {
	if name == "" {
		return defaultNamespace
	}
	return name
}

// place returns what a request is about.
func (s *server) place(a *actor, msg proto.Message, p policy) *place {
	if p.target != nil {
		return p.target(s, a, msg)
	}
	return defaultTarget(msg, p)
}

// defaultTarget derives the target of a request from its fields. Reads are not limited by a queue
// scope, because the tasks of one job may be in several queues.
func defaultTarget(msg proto.Message, p policy) *place {
	at := new(place)
	switch q := msg.(type) {
	case interface{ GetHello() *apiv1.Hello }:
		at.namespace = namespaceOr(q.GetHello().GetNamespace())
		for _, lane := range q.GetHello().GetQueues() {
			at.queues = append(at.queues, lane.GetQueue())
		}
		for _, kind := range q.GetHello().GetKinds() {
			at.tasks = append(at.tasks, kind.GetName())
		}
		return at
	case interface{ GetLimit() *apiv1.Limit }:
		at.namespace = q.GetLimit().GetNamespace()
		if q.GetLimit().GetScope() == "QUEUE" {
			at.queues = []string{q.GetLimit().GetName()}
		}
	case interface{ GetName() *apiv1.QueueName }:
		at.namespace = q.GetName().GetNamespace()
		if !p.roles.Has(fsm.RoleRead) {
			at.queues = []string{q.GetName().GetQueue()}
		}
	case interface{ GetName() *apiv1.WebhookName }:
		at.namespace = q.GetName().GetNamespace()
	case interface{ GetNamespace() string }:
		at.namespace = q.GetNamespace()
	default:
		return at // the empty namespace is in no token's scope
	}
	if q, ok := msg.(interface{ GetId() string }); ok {
		at.id = q.GetId()
	}
	at.namespace = namespaceOr(at.namespace)
	return at
}

// creationTarget is the target of a request whose ID names something that the call creates. A
// caller outside the namespace gets FORBIDDEN instead of NOT_FOUND.
func creationTarget(_ *server, _ *actor, msg proto.Message) *place {
	return &place{namespace: namespaceOr(msg.(interface{ GetNamespace() string }).GetNamespace())}
}
