package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// deed has the change that a call makes say whose it is. Only calls that people make have an actor who is noted, so that others pay nothing.
func (s *server) deed(ctx context.Context, msg proto.Message) context.Context {
	a := actorOf(ctx)
	if a == nil || s.cfg.NoAudit {
		return ctx
	}
	name := msg.ProtoReflect().Descriptor().FullName()
	p := policyByRequest[name]
	if !p.audit {
		return ctx
	}
	d := &fsmpb.Deed{Who: a.by.noted(), Certificate: a.by.Certificate, From: a.by.From, What: said(msg.ProtoReflect()),
		Call: strings.TrimSuffix(strings.TrimPrefix(string(name), protoPackage), "Request")}
	if p.scope == authz.Namespace {
		d.Namespace = s.place(nil, msg, p).namespace
	}
	s.logger.Info("audit event", "call", d.Call, "who", d.Who, "certificate", d.Certificate, "from", d.From, "namespace", d.Namespace, "what", d.What)
	if s.h.Machine().Version() < fsm.VersionAudit {
		return ctx
	}
	return engine.By(ctx, d)
}

// told are the fields of texts that a deed shows. All others may hold what is nobody's business: secrets, addresses with a password, inputs.
var told = []protoreflect.Name{"name", "queue", "id", "reason", "note", "scope", "kind", "workflow", "error_type", "fingerprint", "change", "role", "cron", "zone", "missed", "overlap",
	"to", "source", "endpoint", "namespaces", "queues", "raft_address", "api_address", "scheme", "events", "workflows", "version", "from"}

// said is what a call names, as name=value.
func said(m protoreflect.Message) string {
	var all []string
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		if !m.Has(f) || f.IsMap() {
			continue
		}
		v := m.Get(f)
		switch f.Kind() {
		case protoreflect.BytesKind:
		case protoreflect.MessageKind:
			if !f.IsList() {
				all = append(all, said(v.Message()))
			}
		case protoreflect.StringKind:
			if slices.Contains(told, f.Name()) {
				all = append(all, string(f.Name())+"="+textOf(f, v))
			}
		default:
			all = append(all, string(f.Name())+"="+v.String())
		}
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}

func textOf(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	text := v.String()
	if f.IsList() {
		var each []string
		for i := range v.List().Len() {
			each = append(each, v.List().Get(i).String())
		}
		text = strings.Join(each, ",")
	}
	if strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == '"' }) {
		return strconv.Quote(text)
	}
	return fmt.Sprintf("%.200s", text)
}
