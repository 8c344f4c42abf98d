package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ListAudit", policy{
	roles: authz.Operate, scope: authz.Namespace, target: auditTarget, queues: readOnly, beforeUpgrade: true,
})

func (s *server) ListAudit(ctx context.Context, req *apiv1.ListAuditRequest) (*apiv1.ListAuditResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListAudit, listAudit)
}

// auditTarget keeps an empty namespace, which here means all namespaces and not the default one.
func auditTarget(_ *server, _ *authz.Actor, msg proto.Message) *authz.Target {
	return &authz.Target{Namespace: msg.(*apiv1.ListAuditRequest).GetNamespace()}
}

func listAudit(v *fsm.View, q *apiv1.ListAuditRequest) (*apiv1.ListAuditResponse, error) {
	if q.GetNamespace() != "" {
		if err := convert.CheckName("namespace", q.GetNamespace()); err != nil {
			return nil, err
		}
	}
	_, size, after, err := convert.ParsePage(q, auditToken)
	err = cmp.Or(err, convert.CheckTimestamp("since_ms", q.GetSinceMs()), convert.CheckTimestamp("until_ms", q.GetUntilMs()))
	if err != nil {
		return nil, err
	}
	f := fsm.AuditFilter{
		Namespace: q.GetNamespace(), Who: q.GetWho(), Call: q.GetCall(), Text: q.GetText(), SinceMS: q.GetSinceMs(),
		UntilMS: q.GetUntilMs(),
	}
	all, next, err := v.AuditEvents(f, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListAuditResponse{Index: v.Index()}
	for _, d := range all {
		res.Deeds = append(res.Deeds, &apiv1.Deed{
			AtMs: d.AtMS, Who: d.Who, Certificate: d.Certificate, From: d.From, Call: d.Call, Namespace: d.Namespace, What: d.What,
		})
	}
	if next != (fsm.AuditPlace{}) {
		res.NextPageToken = fmt.Sprintf("%d.%d", next.Index, next.Pos)
	}
	return res, nil
}

func auditToken(token string) (after fsm.AuditPlace, err error) {
	_, err = fmt.Sscanf(token, "%d.%d", &after.Index, &after.Pos)
	return after, err
}

// withAuditEvent logs an audited call, and attaches its audit event to ctx so that the engine
// records it in the same entry as the change.
func (s *server) withAuditEvent(ctx context.Context, msg proto.Message) context.Context {
	if s.cfg.NoAudit {
		return ctx
	}
	name := msg.ProtoReflect().Descriptor().FullName()
	p := policyByRequest[name]
	if !p.audit {
		return ctx
	}
	a := authz.FromContext(ctx)
	d := &fsmpb.Deed{Who: a.Identity.Name(), Certificate: a.Identity.Certificate, From: a.Identity.From,
		What: describeRequest(msg.ProtoReflect()),
		Call: strings.TrimSuffix(strings.TrimPrefix(string(name), protoPackage), "Request")}
	if p.scope == authz.Namespace {
		d.Namespace = s.targetOf(new(authz.Actor), msg, p).Namespace // without a scope, the request is only read
	}
	s.logger.Info("audit event", "call", d.Call, "who", d.Who, "certificate", d.Certificate, "from", d.From,
		"namespace", d.Namespace, "what", d.What)
	if s.host.Machine().Version() < fsm.VersionAudit {
		return ctx
	}
	return engine.By(ctx, d)
}

// auditedFields are the string fields that an audit event shows. Others may hold secrets, URLs with
// passwords, or job inputs.
var auditedFields = []protoreflect.Name{
	"name", "queue", "id", "reason", "note", "scope", "kind", "workflow", "error_type", "fingerprint", "change", "role",
	"cron", "zone", "missed", "overlap", "to", "source", "endpoint", "namespaces", "queues", "raft_address", "api_address",
	"scheme", "events", "workflows", "version", "from", "action",
}

// describeRequest formats the fields of a request as name=value pairs for an audit event.
func describeRequest(m protoreflect.Message) string {
	if filter, ok := m.Interface().(*apiv1.ListJobsRequest); ok { // the only record of which jobs were changed
		return "filter=(" + bulk.Describe(filter) + ")"
	}
	var all []string
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		if !m.Has(f) || (f.IsMap() && f.Name() != "weights") {
			continue
		}
		v := m.Get(f)
		switch f.Kind() {
		case protoreflect.BytesKind:
			if f.Name() == "graph" {
				all = append(all, describeGraph(v.Bytes()))
			}
		case protoreflect.MessageKind:
			switch {
			case f.IsMap():
				all = append(all, string(f.Name())+"="+formatField(f, v))
			case f.Message().Name() == "Retention": // only the field's name tells the state
				all = append(all, string(f.Name())+"=("+describeRequest(v.Message())+")")
			case !f.IsList():
				all = append(all, describeRequest(v.Message()))
			}
		case protoreflect.StringKind:
			if slices.Contains(auditedFields, f.Name()) {
				all = append(all, string(f.Name())+"="+formatField(f, v))
			}
		default:
			all = append(all, string(f.Name())+"="+v.String())
		}
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}

// describeGraph names the task or workflow of a schedule. The call has yet to be validated.
func describeGraph(encoded []byte) string {
	var graph struct{ Name string }
	if json.Unmarshal(encoded, &graph) != nil || graph.Name == "" {
		return ""
	}
	return "runs=" + formatText(graph.Name)
}

// maxAuditedValue limits the characters of one value in an audit event.
const maxAuditedValue = 200

func formatField(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	var each []string
	switch {
	case f.IsList():
		for i := range min(v.List().Len(), maxAuditedValue+1) {
			each = append(each, fmt.Sprintf("%.*s", maxAuditedValue, v.List().Get(i).String()))
		}
	case f.IsMap():
		for key, value := range v.Map().Range {
			if each = append(each, fmt.Sprintf("%.*s:%s", maxAuditedValue, key, value)); len(each) > maxAuditedValue {
				break
			}
		}
		slices.Sort(each)
	default:
		return formatText(v.String())
	}
	return formatText(strings.Join(each, ","))
}

func formatText(text string) string {
	text = fmt.Sprintf("%.*s", maxAuditedValue, text)
	if strings.ContainsFunc(text, func(r rune) bool { return r == ' ' || r == '"' || !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
