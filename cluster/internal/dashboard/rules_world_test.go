//go:build full

package dashboard_test

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// user is somebody with a token, in one namespace of a real node.
type user struct {
	*testing.T
	address, token, namespace string
	ids                       map[string]string // of the namespace's jobs and its batch, by placeholder
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func startNode(t *testing.T) user {
	node := must(cluster.Open(cluster.Config{
		NodeID: "n1", DataDir: t.TempDir(), APIAddress: "127.0.0.1:0", RaftAddress: "127.0.0.1:0", FS: vfs.NewMem(),
		HeartbeatTimeout: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		WebhookDial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
	}))
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- node.Run(ctx) }()
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		stop()
		<-done
		_ = node.Close()
	})
	for {
		if _, isLeading := node.Leading(); isLeading {
			address, _ := node.LeaderAPI()
			return user{T: t, address: "http://" + address, namespace: "default"}
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// RoundTrip adds the user's credentials.
func (u user) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.AddCookie(&http.Cookie{Name: "fanfold-form", Value: "csrf"})
	if u.token != "" {
		r.Header.Set("Authorization", "Bearer "+u.token)
	}
	return http.DefaultTransport.RoundTrip(r)
}

func (u user) api() apiv1connect.FanfoldClient {
	return apiv1connect.NewFanfoldClient(&http.Client{Transport: u}, u.address)
}

// withToken returns the user of a new token.
func (u user) withToken(name, role string) user {
	secret, sum := wire.NewSecret()
	must(u.api().CreateToken(u.Context(), &apiv1.CreateTokenRequest{Name: name, Role: role, Sha256: sum}))
	u.token = secret
	return u
}

// page is a response, with the values that a browser would send for its form.
type page struct {
	status int
	text   string
	form   url.Values
	fields []string // the visible ones
}

var (
	inputTag  = regexp.MustCompile(`<input type="([\w-]+)"[^>]*>|(?s)<textarea.*?</textarea>|<select.*?</select>`)
	lineEnd   = regexp.MustCompile(`\r?\n`)
	nameOfTag = regexp.MustCompile(` name="(.*?)"`)
	textOfTag = regexp.MustCompile(`^<input[^>]* value="(.*?)"|(?s)^<textarea.*?>\n(.*)<|value="([^"]*)" selected`)
)

func (u user) request(method, path string, form url.Values) page {
	r := must(http.NewRequest(method, u.address+"/ui/"+path, strings.NewReader(form.Encode())))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res := must(u.RoundTrip(r))
	defer res.Body.Close()
	p := page{status: res.StatusCode, text: string(must(io.ReadAll(res.Body))), form: url.Values{}}
	_, content, _ := strings.Cut(p.text, "<main")
	for _, tag := range inputTag.FindAllStringSubmatch(content, -1) {
		name := nameOfTag.FindStringSubmatch(tag[0])
		if name == nil {
			continue
		}
		if tag[1] != "hidden" {
			p.fields = append(p.fields, name[1])
		}
		isChoice := tag[1] == "checkbox" || tag[1] == "radio"
		if m := textOfTag.FindStringSubmatch(tag[0]); m != nil && (!isChoice || strings.Contains(tag[0], " checked")) {
			p.form.Set(name[1], lineEnd.ReplaceAllString(html.UnescapeString(m[1]+m[2]+m[3]), "\r\n"))
		}
	}
	p.form.Set("do", form.Get("do"))
	return p
}

func (u user) get(path string) page {
	for placeholder, id := range u.ids {
		path = strings.ReplaceAll(path, placeholder, id)
	}
	if !strings.Contains(path, "?") {
		path += "?"
	}
	return u.request("GET", path+"&namespace="+u.namespace, nil)
}

// open returns an action's form, or the one that its button sends.
func (u user) open(do, subject string, hasForm bool) page {
	if hasForm {
		p := u.get("form?do=" + do + "&" + subject)
		p.form.Set("do", do)
		return p
	}
	for placeholder, id := range u.ids {
		subject = strings.ReplaceAll(subject, placeholder, id)
	}
	form := must(url.ParseQuery(subject))
	maps.Copy(form, url.Values{"do": {do}, "namespace": {u.namespace}, "token": {"csrf"}, "page": {ulid.Make().String()}})
	return page{form: form}
}

// send submits a page's form with some fields changed, given as a query.
func (u user) send(p page, typed string) page {
	form := maps.Clone(p.form)
	maps.Copy(form, must(url.ParseQuery(typed)))
	return u.request("POST", "do", form)
}

// finish is send, but also confirms. It returns the page that it has sent last.
func (u user) finish(p page, typed string) page {
	u.Helper()
	next := u.send(p, typed)
	if strings.Contains(next.text, ">Confirm</button>") {
		p, next = next, u.send(next, "")
	}
	if next.status != http.StatusSeeOther {
		u.Fatalf("%s with %s: status %d\n%s", p.form.Get("do"), typed, next.status, next.text)
	}
	return p
}

const (
	oneTask  = `{"v":1,"name":"t","steps":[{"name":"t","kind":"task","task":"t","input":{"op":"input"},"options":{"queue":"mail"}}],"output":{"op":"step","step":"t"}}`
	twoWaits = `{"v":1,"name":"asks","steps":[{"name":"a","kind":"signal","task":"ok","input":{"op":"input"}},` +
		`{"name":"b","kind":"signal","task":"ok","input":{"op":"step","step":"a"}}],"output":{"op":"step","step":"b"}}`
	oneMap = `{"v":1,"name":"m","steps":[{"name":"each","kind":"map","task":"t","input":{"op":"input"}}],"output":{"op":"step","step":"each"}}`
	secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
)

// inNamespace fills a namespace with one of everything. The settings are those that a form could
// round, or lack a field for.
func (u user) inNamespace(t *testing.T, ns string) user {
	u.T, u.namespace, u.ids = t, ns, map[string]string{}
	ctx, api := t.Context(), u.api()
	in := func(doc string) *apiv1.Value { return &apiv1.Value{Inline: []byte(doc)} }
	u.ids["BATCH"] = must(api.CreateBatch(ctx, &apiv1.CreateBatchRequest{Namespace: ns, Name: "old"})).GetId()
	jobs := must(api.SubmitJobs(ctx, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{
		{Namespace: ns, Graph: []byte(oneTask), Input: in(`{"n":1.50}`), NotBeforeMs: 4_000_000_000_123},
		{Namespace: ns, Graph: []byte(twoWaits), Input: in("1")},
		{Namespace: ns, Graph: []byte(oneMap), Input: in("[1,2]")},
		{Namespace: ns, Graph: []byte(oneTask), Input: in("1")},
		{Namespace: ns, Graph: []byte(oneTask), Input: in("2")},
		{Namespace: ns, Graph: []byte(oneTask), Input: in("3"), Options: &apiv1.JobOptions{Batch: u.ids["BATCH"]}},
	}})).GetResults()
	for i, placeholder := range []string{"LATER", "ASKS", "MAP", "ENDED", "OTHER", "QUEUED"} {
		if u.ids[placeholder] = jobs[i].GetId(); jobs[i].GetError() != nil {
			t.Fatal(jobs[i].GetError())
		}
	}
	must(api.CancelJob(ctx, &apiv1.CancelJobRequest{Namespace: ns, Id: u.ids["ENDED"]}))
	must(api.CancelJob(ctx, &apiv1.CancelJobRequest{Namespace: ns, Id: u.ids["OTHER"]}))
	asks := must(api.GetJob(ctx, &apiv1.GetJobRequest{Namespace: ns, Id: u.ids["ASKS"]}))
	u.ids["WAIT"] = fmt.Sprint(asks.GetJob().GetSteps()[0].GetWait())
	keep := &apiv1.Retention{AgeMs: 90*86_400_000 + 1, Count: 77, Bytes: 1_234_567}
	must(api.SetQueue(ctx, &apiv1.SetQueueRequest{
		Name: &apiv1.QueueName{Namespace: ns, Queue: "mail"},
		Settings: &apiv1.QueueSettings{
			AgeingMs: new(int64(-1)), Weights: map[string]uint32{" a=b": 3, "": 2}, Success: keep, Failure: keep,
			Canceled: keep, Budget: &apiv1.Budget{Jobs: 999, Bytes: 10 << 30}, LatencyTargetMs: new(int64(61_500)),
		},
	}))
	must(api.SetLimit(ctx, &apiv1.SetLimitRequest{Limit: &apiv1.Limit{
		Namespace: ns, Scope: "QUEUE", Name: "mail", Kind: "RATE", N: 10, PeriodMs: 60_001, Burst: 4,
	}}))
	options := &apiv1.JobOptions{Partition: "acme"}
	must(api.SetSchedule(ctx, &apiv1.SetScheduleRequest{Schedule: &apiv1.Schedule{
		Namespace: ns, Name: "old", Cron: "0 3 1 1 *", Zone: "Europe/Berlin", Graph: []byte(oneTask), Options: options,
		Input: in(`{"big":12345678901234567890}`), RetainMs: 5000, Missed: "FIRE_ALL", MissedMax: 7, Overlap: "ALLOW",
		JitterMs: 1500, LateMs: 9001, EndMs: 4_000_000_000_123,
	}}))
	must(api.SetWebhook(ctx, &apiv1.SetWebhookRequest{
		Name: &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Source{Source: "old"}}, Secrets: []string{secret},
		Source: &apiv1.WebhookSource{
			Scheme: "standard", Signal: "ok", About: "/id", Graph: []byte(twoWaits), Options: options, RetainMs: 5000,
			ToleranceMs: 1234, MaxBytes: 4321, Events: []string{"a,b"},
		},
	}))
	must(api.SetWebhook(ctx, &apiv1.SetWebhookRequest{
		Name: &apiv1.WebhookName{Namespace: ns, Kind: &apiv1.WebhookName_Endpoint{Endpoint: "old"}},
		Endpoint: &apiv1.WebhookEndpoint{
			Url: "https://127.0.0.1/a", Events: []string{"task.dead"}, Workflows: []string{"a b"}, Parallel: 9, TimeoutMs: 1234,
		},
	}))
	must(api.SetNamespace(ctx, &apiv1.SetNamespaceRequest{Name: ns, Quota: &apiv1.Quota{
		Jobs: new(uint64(500)), Bytes: new(uint64(1_500_001)), Rate: &apiv1.SubmitRate{N: 100, PeriodMs: 60_000},
	}}))
	return u
}

// state returns the namespace's settings and jobs as the API shows them, by path.
func (u user) state() map[string]string {
	ctx, api, ns := u.Context(), u.api(), u.namespace
	all := map[string]string{}
	var flatten func(path string, v any)
	flatten = func(path string, v any) {
		object, isObject := v.(map[string]any)
		if !isObject {
			all[path] = fmt.Sprint(v)
		}
		for name, member := range object {
			flatten(path+"."+name, member)
		}
	}
	add := func(path string, m proto.Message, more ...any) {
		var v any
		if err := json.Unmarshal(must(protojson.Marshal(m)), &v); err != nil {
			u.Fatal(err)
		}
		flatten(path, v)
		all[path+".status"] = fmt.Sprintln(more...)
	}
	for _, q := range must(api.ListQueues(ctx, &apiv1.ListQueuesRequest{Namespace: ns})).GetQueues() {
		add("queue."+q.Name, q.Settings, q.Paused, q.Draining)
	}
	limits := must(api.ListLimits(ctx, &apiv1.ListLimitsRequest{Namespace: ns}))
	for _, l := range slices.Concat(limits.GetLimits(), limits.GetPauses()) {
		if l.Limit.Scope != "NAMESPACE" {
			add("limit."+l.Limit.Kind, l.Limit)
		}
	}
	for _, s := range must(api.ListSchedules(ctx, &apiv1.ListSchedulesRequest{Namespace: ns})).GetSchedules() {
		whole := must(api.GetSchedule(ctx, &apiv1.GetScheduleRequest{Namespace: ns, Name: s.Schedule.Name}))
		add("schedule."+s.Schedule.Name, whole.Schedule.Schedule)
	}
	hooks := must(api.ListWebhooks(ctx, &apiv1.ListWebhooksRequest{Namespace: ns}))
	for _, s := range hooks.GetSources() {
		whole := must(api.ListWebhooks(ctx, &apiv1.ListWebhooksRequest{Namespace: ns, Source: s.Name}))
		add("source."+s.Name, whole.Sources[0].Source, s.Paused, s.Secrets)
	}
	for _, e := range hooks.GetEndpoints() {
		add("endpoint."+e.Name, e.Endpoint, e.Paused, e.Secrets)
	}
	for _, name := range []string{ns, ns + "-new"} {
		if res, err := api.GetNamespace(ctx, &apiv1.GetNamespaceRequest{Name: name}); err == nil {
			add("quota"+strings.TrimPrefix(name, ns), res.Namespace.Quota)
		}
	}
	for _, b := range must(api.ListBatches(ctx, &apiv1.ListBatchesRequest{Namespace: ns})).GetBatches() {
		all["batch."+b.Id] = b.State
	}
	for _, token := range must(api.ListTokens(ctx, &apiv1.ListTokensRequest{})).GetTokens() {
		if strings.HasPrefix(token.Name, ns) {
			add("token."+token.Name, token)
		}
	}
	for _, listed := range must(api.ListJobs(ctx, &apiv1.ListJobsRequest{Namespace: ns})).GetJobs() {
		name := listed.Id
		for placeholder, id := range u.ids {
			if id == listed.Id {
				name = placeholder
			}
		}
		j := must(api.GetJob(ctx, &apiv1.GetJobRequest{Namespace: ns, Id: listed.Id})).GetJob()
		add("job."+name, &apiv1.JobStatus{
			State: j.State, Version: j.Version, Pause: j.Pause, BufferedSignals: j.BufferedSignals,
		})
		input := must(api.ReadValue(ctx,
			&apiv1.ReadValueRequest{Namespace: ns, Id: j.Id, What: &apiv1.ReadValueRequest_Input{Input: true}}))
		for input.Receive() {
			all["job."+name+".input"] += string(input.Msg().GetData())
		}
		_ = input.Close()
		all["job."+name+".starts"] = fmt.Sprint(j.StartsMs / 60_000)
		for _, s := range j.GetSteps() {
			add("job."+name+"."+s.Name, &apiv1.StepStatus{MaxParallel: s.MaxParallel, Tolerate: s.Tolerate, Wait: s.Wait})
		}
	}
	return all
}

// changes returns the paths at which two states differ.
func changes(before, after map[string]string) (paths []string) {
	both := maps.Clone(before)
	maps.Copy(both, after)
	for _, path := range slices.Sorted(maps.Keys(both)) {
		if before[path] != after[path] {
			paths = append(paths, path)
		}
	}
	return paths
}
