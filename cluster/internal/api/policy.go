package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// A policy says who may call an RPC, whether the call is audited, and which queues it affects.
// Every RPC declares its policy beside its handler. One that declares none is rejected for every
// token.
type policy struct {
	roles authz.Roles
	scope authz.Scope
	// audit records the call in the audit log. Set it for changes that people make, but not for
	// reads or for routine calls of applications. A paused cluster serves these calls.
	audit bool
	// beforeUpgrade serves the call below engine.MinVersion, like those that every reader may make.
	// Set it for other reads, and for what an operator needs to finish the upgrade.
	beforeUpgrade bool
	// status is authz.Rule.Status.
	status bool
	// target finds the namespace, queues and ID that a request names. It is only needed for requests
	// that defaultTarget does not understand. A nil result leaves the check to the leader.
	target func(s *server, a *authz.Actor, msg proto.Message) *authz.Target
	// queues adds the queues that the call affects without naming them, for tokens that are scoped
	// to queues. A call that changes something must state it, or is rejected for such tokens.
	queues func(e *affectedQueues, msg proto.Message)
}

// needsQueueRule reports whether a call may change something in a namespace. The other scopes are
// rules themselves: authz rejects changes of the cluster, and the handlers check each job.
func (p policy) needsQueueRule() bool {
	return p.scope == authz.Namespace && !p.roles.Has(fsm.RoleRead)
}

func (p policy) rule() authz.Rule {
	return authz.Rule{Roles: p.roles, Scope: p.scope, Audit: p.audit, Status: p.status}
}

const (
	servicePath  = "/" + apiv1connect.FanfoldName + "/"
	protoPackage = "fanfold.v1."
)

// The declared policies, by URL path and by the name of the request message. Both maps are
// read-only after package initialization.
var (
	policyByPath    = map[string]policy{}
	policyByRequest = map[protoreflect.FullName]policy{}
)

// declare registers the policy of an RPC, whose request message must be named rpc+"Request". Its
// result only serves to call it in a package-level declaration.
func declare(rpc string, p policy) struct{} {
	if _, ok := policyByPath[servicePath+rpc]; ok {
		panic("api: two policies for " + rpc)
	}
	policyByPath[servicePath+rpc] = p
	policyByRequest[protoreflect.FullName(protoPackage+rpc+"Request")] = p
	return struct{}{}
}

// ruleOf returns the rule for an HTTP request. pages is the path of the dashboard. The dashboard
// and the plain HTTP API call the RPC handlers, which check each call again. Unknown paths are for
// admins.
func ruleOf(r *http.Request, pages string) authz.Rule {
	path := r.URL.Path
	switch {
	case strings.HasPrefix(path, servicePath):
		if p, ok := policyByPath[path]; ok {
			return p.rule()
		}
	case path == "/backup", path == "/backup/changes":
		return authz.Rule{Roles: authz.Backup, Scope: authz.Cluster}
	case (path == httpapi.Path+"jobs" || path == httpapi.Path+"requests") && r.Method == http.MethodPost:
		return policyByPath[apiv1connect.FanfoldSubmitJobsProcedure].rule()
	case strings.HasPrefix(path, httpapi.Path+"worker/"):
		return policyByPath[apiv1connect.FanfoldPollWorkProcedure].rule()
	case strings.HasPrefix(path, httpapi.Path):
		return authz.Rule{Roles: authz.Read | authz.Work, Scope: authz.Unscoped}
	case path == "/metrics":
		return authz.Rule{Roles: authz.Metrics, Scope: authz.Cluster}
	case pages != "" && strings.HasPrefix(path, pages):
		return authz.Rule{Roles: authz.Read, Scope: authz.Unscoped}
	}
	return authz.Rule{Roles: authz.Admin, Scope: authz.Cluster}
}

// needsNoToken reports whether a request is exempt from authentication: a probe, a signed message,
// or a request for static content that is the same in every cluster.
func needsNoToken(r *http.Request, pages string) bool {
	return needsNoCertificate(r) || r.URL.Path == "/" || r.URL.Path == "/openapi.json" || isReflection(r.URL.Path) ||
		(pages != "" && strings.HasPrefix(r.URL.Path, pages+"assets/"))
}

// authorize rejects a request that its caller may not make. The handlers call it, rather than a
// middleware, because the dashboard calls them directly and because only the decoded message names
// the target.
func (s *server) authorize(ctx context.Context, msg proto.Message) error {
	a, denied := s.auth.Caller(ctx)
	if denied != nil {
		return denied
	}
	useTypedGraphs(msg) // the checks must see the graphs that will run
	p := policyByRequest[msg.ProtoReflect().Descriptor().FullName()]
	var at *authz.Target
	if p.scope == authz.Namespace && !a.Unlimited() {
		at = s.targetOf(a, msg, p)
		if p.queues == nil && p.needsQueueRule() {
			p.queues = allQueues
		}
		if at != nil {
			at.Queues = append(at.Queues, s.indirectQueues(a, at.Namespace, p.queues, msg)...)
		}
	}
	if r := a.Check(p.rule(), at); r != nil {
		return r
	}
	return nil
}

// authorizeJob rejects a job whose namespace or queues are outside the caller's scope. It may
// replace the job's graph; see pinQueues.
func (s *server) authorizeJob(a *authz.Actor, j *apiv1.Job) error {
	if a.Scope.Whole() {
		return nil
	}
	at := &authz.Target{Namespace: convert.NamespaceOrDefault(j.GetNamespace())}
	at.Queues = slices.Concat(s.pinQueues(a, at.Namespace, &j.Graph), s.indirectQueues(a, at.Namespace, submissionQueues, j))
	if r := a.Check(policyByPath[apiv1connect.FanfoldSubmitJobsProcedure].rule(), at); r != nil {
		return r
	}
	return nil
}

// targetOf returns what a request is about.
func (s *server) targetOf(a *authz.Actor, msg proto.Message, p policy) *authz.Target {
	if p.target != nil {
		return p.target(s, a, msg)
	}
	return defaultTarget(msg, p)
}

// defaultTarget derives the target of a request from its fields. Reads are not limited by a queue
// scope, because the tasks of one job may be in several queues.
func defaultTarget(msg proto.Message, p policy) *authz.Target {
	at := new(authz.Target)
	switch q := msg.(type) {
	case interface{ GetHello() *apiv1.Hello }:
		at.Namespace = convert.NamespaceOrDefault(q.GetHello().GetNamespace())
		for _, lane := range q.GetHello().GetQueues() {
			at.Queues = append(at.Queues, lane.GetQueue())
		}
		for _, kind := range q.GetHello().GetKinds() {
			at.Tasks = append(at.Tasks, kind.GetName())
		}
		return at
	case interface{ GetLimit() *apiv1.Limit }:
		at.Namespace = q.GetLimit().GetNamespace()
		if q.GetLimit().GetScope() == "QUEUE" {
			at.Queues = []string{q.GetLimit().GetName()}
		}
	case interface{ GetName() *apiv1.QueueName }:
		at.Namespace = q.GetName().GetNamespace()
		if !p.roles.Has(fsm.RoleRead) {
			at.Queues = []string{q.GetName().GetQueue()}
		}
	case interface{ GetName() *apiv1.WebhookName }:
		at.Namespace = q.GetName().GetNamespace()
	case interface{ GetNamespace() string }:
		at.Namespace = q.GetNamespace()
	default:
		return at // the empty namespace is in no token's scope
	}
	if q, ok := msg.(interface{ GetId() string }); ok {
		at.ID = q.GetId()
	}
	at.Namespace = convert.NamespaceOrDefault(at.Namespace)
	return at
}

// creationTarget is the target of a request whose ID names something that the call creates. A
// caller outside the namespace gets FORBIDDEN instead of NOT_FOUND.
func creationTarget(_ *server, _ *authz.Actor, msg proto.Message) *authz.Target {
	return &authz.Target{Namespace: convert.NamespaceOrDefault(msg.(interface{ GetNamespace() string }).GetNamespace())}
}
