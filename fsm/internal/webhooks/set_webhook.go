package webhooks

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/revision"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetWebhook creates or updates a webhook source or endpoint, for Client.SetRawWebhookSource and
// Client.SetWebhookEndpoint. An update keeps the counters, and keeps the secrets if none are given.
// It is idempotent.
//
// Refusals: INVALID, TOO_LARGE, TYPE_MISMATCH (in a source's graph), CONFLICT (the condition is not met).
func SetWebhook(t *txn.Tx, c *fsmpb.SetWebhook) txn.Answer {
	ns := c.GetName().GetNamespace()
	if !refusal.ValidName(ns) {
		return txn.Reject(refusal.CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	}
	switch k := c.GetName().GetKind().(type) {
	case *fsmpb.WebhookName_Source:
		if c.Source != nil && c.Endpoint == nil && refusal.ValidName(k.Source) {
			return setHookSource(t, ns, k.Source, c)
		}
	case *fsmpb.WebhookName_Endpoint:
		if c.Endpoint != nil && c.Source == nil && refusal.ValidName(k.Endpoint) {
			return setHookEndpoint(t, ns, k.Endpoint, c)
		}
	}
	return txn.Reject(refusal.CodeInvalid, "a webhook must be a source or an endpoint, with a name of 1 to 255 bytes and its settings")
}

func setHookSource(t *txn.Tx, ns, name string, c *fsmpb.SetWebhook) txn.Answer {
	p := c.Source
	if r := checkSource(p); r != nil {
		return txn.Answer{Refusal: r}
	}
	hash, r := checkTarget(t, ns, p)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	s := loadSource(t, ns, name)
	created := s == nil
	if created {
		if memoryOf(t.Env).sources >= sourcesMax {
			return txn.Reject(refusal.CodeTooLarge, "the cluster has %d webhook sources, the maximum: delete an unused one", sourcesMax)
		}
		s = &hookSource{namespace: ns, name: name, createdMS: t.Now}
	}
	secrets, r := nextSecrets(s.secrets, c)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	next := *s
	next.graph = hash
	next.secrets = secrets
	next.scheme = p.Scheme
	next.events = p.Events
	next.toleranceMS = cmp.Or(p.ToleranceMs, toleranceDefaultMS)
	next.maxBytes = cmp.Or(p.MaxBytes, hookBytesDefault)
	next.options, next.retainMS = p.Options, p.RetainMs
	next.signal, next.subjectPointer = p.Signal, p.About
	if revision.IsSet(c) && t.Since(meta.VersionConditions) {
		isRepeat := next.revision() == s.revision() && slices.EqualFunc(secrets, s.secrets, bytes.Equal)
		if r := revision.Check(c, "a webhook source", s.revision(), isRepeat); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if created {
		next.id = t.NextSeq()
		memoryOf(t.Env).sources++
	}
	if created || s.graph != hash {
		if len(p.Graph) > 0 {
			t.Refer(hash, p.Graph)
		}
		if !created && s.makesJobs() {
			t.Unrefer(s.graph)
		}
	}
	*s = next
	setSource(t, s)
	return txn.Answer{Created: created}
}

// checkTarget validates the job or signal that a source's messages become. It returns the hash of
// the source's graph, which is zero if the source only sends signals.
func checkTarget(t *txn.Tx, ns string, p *fsmpb.WebhookSource) (hash record.GraphHash, r *refusal.Refusal) {
	if p.Signal != "" || p.About != "" {
		switch {
		case !t.Since(meta.VersionSignals):
			return hash, refusal.New(refusal.CodeInvalid,
				"signals need cluster version %d: run `fanfold cluster upgrade finish`", meta.VersionSignals)
		case len(p.Graph) == 0 && (len(p.Options) > 0 || p.RetainMs != 0):
			return hash, refusal.New(refusal.CodeInvalid,
				"this source sends signals, so job options do not apply: omit them, or give the graph of the job that a signal starts")
		case !dag.ValidName(p.Signal):
			return hash, refusal.New(refusal.CodeInvalid, "a signal name must be 1 to 255 letters, digits and ._/-")
		case p.About == "" || !dag.ValidPointer(p.About):
			return hash, refusal.New(refusal.CodeInvalid,
				"give the location of the signal's subject in the message as a JSON pointer, for example /data/order")
		}
		if len(p.Graph) == 0 {
			return hash, nil
		}
	}
	o, err := job.ParseOptions(p.Options)
	if err != nil {
		return hash, refusal.New(refusal.CodeInvalid, "the options cannot be read: %v", err)
	}
	if p.Signal != "" && o.Unique != nil {
		return hash, refusal.New(refusal.CodeInvalid,
			"the job that a signal starts uses the signal's subject as its unique key: omit the unique key")
	}
	sum := sha256.Sum256(p.Graph)
	hash = record.GraphHash(sum[:16])
	graph, err := t.Graph(hash, p.Graph)
	if err != nil {
		return hash, refusal.New(refusal.CodeInvalid, "the graph cannot be used: %v", err)
	}
	return hash, submit.CheckTaskTypes(t, graph, ns)
}

func checkSource(p *fsmpb.WebhookSource) *refusal.Refusal {
	switch {
	case !slices.Contains([]string{SchemeStandard, SchemeGitHub, SchemeStripe}, p.Scheme):
		return refusal.New(refusal.CodeInvalid, "the scheme is %q: use standard, github or stripe", refusal.Truncate(p.Scheme, 64))
	case p.ToleranceMs < 0 || p.ToleranceMs > toleranceMaxMS:
		return refusal.New(refusal.CodeInvalid,
			"the tolerance is %d ms: give up to %d, 0 for 5 minutes", p.ToleranceMs, int64(toleranceMaxMS))
	case p.MaxBytes > hookBytesMax:
		return refusal.New(refusal.CodeInvalid, "a body of %d bytes is too large: allow up to %d", p.MaxBytes, hookBytesMax)
	case p.RetainMs < 0 || p.RetainMs > dag.MaxDurationMS:
		return refusal.New(refusal.CodeInvalid,
			"retain_ms is %d: give milliseconds up to %d, 0 for the default", p.RetainMs, int64(dag.MaxDurationMS))
	}
	return checkFilter("events", p.Events)
}

func setHookEndpoint(t *txn.Tx, ns, name string, c *fsmpb.SetWebhook) txn.Answer {
	settings := c.Endpoint
	if r := checkEndpoint(settings); r != nil {
		return txn.Answer{Refusal: r}
	}
	h := memoryOf(t.Env)
	p := h.byName[ns][name]
	created := p == nil
	if created {
		if len(h.byID) >= endpointsMax || len(h.ordered[ns]) >= namespaceEndpointsMax {
			return txn.Reject(refusal.CodeTooLarge,
				"the namespace has %d webhook endpoints of %d, the cluster %d of %d: delete one that is not used",
				len(h.ordered[ns]), namespaceEndpointsMax, len(h.byID), endpointsMax)
		}
		p = &hookEndpoint{namespace: ns, name: name, createdMS: t.Now}
	}
	secrets, r := nextSecrets(p.secrets, c)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if revision.IsSet(c) && t.Since(meta.VersionConditions) {
		next := hookEndpoint{
			url: settings.Url, events: settings.Events, workflows: settings.Workflows, secrets: secrets,
			parallel:  cmp.Or(settings.Parallel, parallelDefault),
			timeoutMS: cmp.Or(settings.TimeoutMs, timeoutDefaultMS),
		}
		isRepeat := next.revision() == p.revision() && slices.EqualFunc(secrets, p.secrets, bytes.Equal)
		if r := revision.Check(c, "a webhook endpoint", p.revision(), isRepeat); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if created {
		p.id = t.NextSeq()
		h.add(p)
	}
	if p.url != settings.Url {
		p.disabled, p.notBefore = "", 0 // a 410 or Retry-After from the old URL does not apply to the new one
	}
	p.url = settings.Url
	p.secrets = secrets
	p.events = settings.Events
	p.workflows = settings.Workflows
	p.parallel = cmp.Or(settings.Parallel, parallelDefault)
	p.timeoutMS = cmp.Or(settings.TimeoutMs, timeoutDefaultMS)
	h.touch(p)
	t.Result.Webhooks = true
	return txn.Answer{Created: created}
}

func checkEndpoint(p *fsmpb.WebhookEndpoint) *refusal.Refusal {
	if r := checkHookURL(p.Url); r != nil {
		return r
	}
	for _, e := range p.Events {
		if !slices.Contains(Events, e) {
			return refusal.New(refusal.CodeInvalid, "there is no event %q: choose from %v", refusal.Truncate(e, 64), Events)
		}
	}
	switch {
	case p.Parallel > parallelMax:
		return refusal.New(refusal.CodeInvalid,
			"%d deliveries at once are too many: allow up to %d, 0 for %d", p.Parallel, parallelMax, parallelDefault)
	case p.TimeoutMs != 0 && (p.TimeoutMs < timeoutMinMS || p.TimeoutMs > timeoutMaxMS):
		return refusal.New(refusal.CodeInvalid,
			"the timeout is %d ms: give %d to %d, 0 for %d", p.TimeoutMs, timeoutMinMS, timeoutMaxMS, timeoutDefaultMS)
	}
	if r := checkFilter("events", p.Events); r != nil {
		return r
	}
	return checkFilter("workflows", p.Workflows)
}

// checkHookURL makes a coarse check of an endpoint's URL; the API makes a stricter one. The address
// that the host resolves to is checked by the node that connects to it.
func checkHookURL(text string) *refusal.Refusal {
	if len(text) > hookURLMax {
		return refusal.New(refusal.CodeTooLarge, "the URL has %d bytes, the limit is %d", len(text), hookURLMax)
	}
	rest, ok := strings.CutPrefix(text, "https://")
	if !ok {
		rest, ok = strings.CutPrefix(text, "http://")
	}
	host, _, _ := strings.Cut(rest, "/")
	if !ok || host == "" || strings.ContainsAny(host, "@") ||
		strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r == '#' || r == 0x7f }) {
		return refusal.New(refusal.CodeInvalid, "the URL must have the form https://host/path, without a user name or a fragment")
	}
	return nil
}

func checkFilter(what string, names []string) *refusal.Refusal {
	if len(names) > hookFilterMax {
		return refusal.New(refusal.CodeTooLarge,
			"%d %s are listed, the limit is %d; an empty list means all", len(names), what, hookFilterMax)
	}
	for _, n := range names {
		if !refusal.ValidName(n) {
			return refusal.New(refusal.CodeInvalid, "each of the %s needs a name of 1 to 255 bytes, without control characters", what)
		}
	}
	return nil
}

func checkSecrets(secrets [][]byte) *refusal.Refusal {
	if len(secrets) > secretsMax {
		return refusal.New(refusal.CodeInvalid,
			"%d secrets were given, but only %d can be active at once: the new one and the old one",
			len(secrets), secretsMax)
	}
	for _, s := range secrets {
		if len(s) < secretBytesMin || len(s) > secretBytesMax {
			return refusal.New(refusal.CodeInvalid, "a secret must have %d to %d bytes, not %d", secretBytesMin, secretBytesMax, len(s))
		}
	}
	return nil
}

// nextSecrets returns the secrets that are active after a SetWebhook command.
func nextSecrets(old [][]byte, c *fsmpb.SetWebhook) ([][]byte, *refusal.Refusal) {
	if r := checkSecrets(c.Secrets); r != nil {
		return nil, r
	}
	switch {
	case c.Rotate && len(c.Secrets) != 1:
		return nil, refusal.New(refusal.CodeInvalid, "a rotation takes one secret, the new one; %d are given", len(c.Secrets))
	case c.Rotate && len(old) > 0 && bytes.Equal(c.Secrets[0], old[0]):
		return old, nil // a repeated rotation
	case c.Rotate && len(old) > 0:
		return [][]byte{c.Secrets[0], old[0]}, nil
	case len(c.Secrets) == 0 && len(old) == 0:
		return nil, refusal.New(refusal.CodeInvalid, "a secret is required to authenticate the sender of a message")
	case len(c.Secrets) == 0:
		return old, nil
	}
	return c.Secrets, nil
}

// traceOf lets a revision show a rotation, so that a stale one cannot evict the secret that is in use. Readers
// see revisions, so it has only one byte of a digest: too little to confirm a guess.
func traceOf(secrets [][]byte) uint64 {
	sum := sha256.Sum256(bytes.Join(secrets, nil))
	return uint64(len(secrets))<<8 | uint64(sum[0])
}

// revision returns "" for a source that has not been set yet.
func (s *hookSource) revision() string {
	if s.scheme == "" {
		return ""
	}
	var e record.Encoder
	e.Strs([]string{s.scheme, s.signal, s.subjectPointer})
	e.Strs(s.events)
	e.Raw(s.graph[:])
	e.Bytes(s.options)
	e.Uints([]uint64{uint64(s.toleranceMS), uint64(s.maxBytes), uint64(s.retainMS), traceOf(s.secrets)})
	return revision.Of(e)
}

// revision returns "" for an endpoint that has not been set yet.
func (p *hookEndpoint) revision() string {
	if p.url == "" {
		return ""
	}
	var e record.Encoder
	e.Str(p.url)
	e.Strs(p.events)
	e.Strs(p.workflows)
	e.Uints([]uint64{uint64(p.parallel), uint64(p.timeoutMS), traceOf(p.secrets)})
	return revision.Of(e)
}
