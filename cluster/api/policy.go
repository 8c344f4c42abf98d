package api

import (
	"net/http"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// A policy says who may call an RPC, whether the call is audited, and which queues it affects. Every
// RPC declares its policy beside its handler. One that declares none is rejected for every token.
type policy struct {
	roles authz.Roles
	scope authz.Scope
	// audit records the call in the audit log. Set it for changes that people make, but not for
	// reads or for routine calls of applications.
	audit bool
	// target finds the namespace, queues and ID that a request names. It is only needed for requests
	// that defaultTarget does not understand. A nil result leaves the check to the leader.
	target func(s *server, a *actor, msg proto.Message) *place
	// queues adds the queues that the call affects without naming them, for tokens that are scoped
	// to queues. If it is nil, such tokens are limited only by the queues of the target.
	queues func(e *effects, msg proto.Message)
}

func (p policy) rule() authz.Rule { return authz.Rule{Roles: p.roles, Scope: p.scope, Audit: p.audit} }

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

// ruleOf returns the rule for an HTTP request. pages is the path of the dashboard. The dashboard and
// the plain HTTP API call the RPC handlers, which check each call again. Unknown paths are for admins.
func ruleOf(r *http.Request, pages string) authz.Rule {
	path := r.URL.Path
	switch {
	case strings.HasPrefix(path, servicePath):
		if p, ok := policyByPath[path]; ok {
			return p.rule()
		}
	case path == "/backup", path == "/backup/changes":
		return authz.Rule{Roles: authz.Backup, Scope: authz.Cluster}
	case strings.HasPrefix(path, httpapi.Path):
		return authz.Rule{Roles: authz.Read | authz.Work, Scope: authz.Unscoped}
	case path == "/metrics":
		return authz.Rule{Roles: authz.Read, Scope: authz.Cluster}
	case pages != "" && strings.HasPrefix(path, pages):
		return authz.Rule{Roles: authz.Read, Scope: authz.Unscoped}
	}
	return authz.Rule{Roles: authz.Admin, Scope: authz.Cluster}
}

// openToStrangers reports what needs no token: probes, signed messages, and what is the same in every cluster.
func openToStrangers(r *http.Request, pages string) bool {
	return openToAll(r) || r.URL.Path == "/" || r.URL.Path == "/openapi.json" || isReflection(r.URL.Path) || pages != "" && strings.HasPrefix(r.URL.Path, pages+"assets/")
}
