//go:build full

package dashboard_test

import (
	"context"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
)

// use says how to try an action in the namespace that inNamespace fills. Values are queries.
type use struct {
	role    string // the least that may do it
	subject string
	typed   string // what makes it act
	wrong   string // a value of one field that is refused
	taken   string // a form that creates: values with a name that exists
	// An edit has another value for each of its fields, with the paths of the state that this changes.
	edits [][2]string
	// notTwice says why the test does not send it twice.
	notTwice string
}

const (
	needsState  = "the namespace has nothing in the state that it needs, and a repeat finds that state ended"
	guardedOnly = "only the page's script stops a second click"
	ownTests    = "it has a page and tests of its own"
)

var uses = map[string]use{
	"task.run":        {role: "submit", typed: "name=t&queue=mail&input=5&force=true", wrong: "input={"},
	"job.again":       {role: "submit", subject: "name=ENDED", typed: "input=5", wrong: "input={"},
	"jobs.all":        {role: "submit", subject: "name=x&act=cancel&job=LATER"},
	"job.fork":        {role: "operate", subject: "name=ENDED", notTwice: ownTests},
	"job.retry":       {role: "operate", subject: "name=ENDED"},
	"workflow.delete": {role: "operate", subject: "name=t", notTwice: needsState},
	"job.cancel":      {role: "submit", subject: "name=LATER"},
	"job.delete":      {role: "operate", subject: "name=ENDED"},
	"job.now":         {role: "operate", subject: "name=LATER", notTwice: needsState},
	"job.start":       {role: "submit", subject: "name=LATER"},
	"job.pause":       {role: "operate", subject: "name=LATER"},
	"job.resume":      {role: "operate", subject: "name=LATER", notTwice: needsState},
	"dead.stop":       {role: "operate", subject: "name=LATER", notTwice: needsState},
	"job.hold":        {role: "operate", subject: "name=ASKS", typed: "before=b", wrong: "before="},
	"job.bind": {
		role: "operate", subject: "name=LATER", wrong: "version=a%00b",
		edits: [][2]string{{"version=v2", "job.LATER.version"}},
	},
	"jobs.roll": {role: "operate", subject: "name=t", typed: "version=v2", wrong: "version=a%00b"},
	"job.change": {
		role: "operate", subject: "name=LATER", wrong: "input={",
		edits: [][2]string{{"input=7", "job.LATER.input"}},
	},
	"job.move": {
		role: "submit", subject: "name=LATER", wrong: "at=soon",
		edits: [][2]string{{"at=2090-01-01T08:00", "job.LATER.starts"}},
	},
	"map.set": {
		role: "operate", subject: "name=MAP&step=each", wrong: "parallel=99999",
		edits: [][2]string{{"parallel=2", "job.MAP.each.maxParallel"}, {"tolerate=1", "job.MAP.each.tolerate"}},
	},
	"job.signal": {role: "submit", subject: "name=ASKS&signal=ok&wait=WAIT", typed: "input=true", wrong: "input=yes"},
	"link.create": {
		role: "submit", subject: "name=ASKS&signal=ok&wait=WAIT", wrong: "answers=Yes%3Dmaybe",
		typed: "person=ann&answers=Yes%3D%22a%3Db%22%0D%0A%0D%0A No",
	},

	"queue.pause":   {role: "operate", subject: "name=mail"},
	"queue.resume":  {role: "operate", subject: "name=mail", notTwice: needsState},
	"queue.drain":   {role: "operate", subject: "name=mail"},
	"queue.undrain": {role: "operate", subject: "name=mail", notTwice: needsState},
	"queue.purge":   {role: "operate", subject: "name=mail"},
	"queue.delete":  {role: "operate", subject: "name=mail", notTwice: needsState},
	"queue.set": {role: "operate", subject: "name=mail", wrong: "ageing=3x", edits: [][2]string{
		{"latency=", "queue.mail.latencyTargetMs"}, {"order=", "queue.mail.startedFirst"},
		{"ageing=5s", "queue.mail.ageingMs"}, {"weight= a%3Db%3D3", "queue.mail.weights."},
		{"jobs=5", "queue.mail.budget.jobs"}, {"bytes=", "queue.mail.budget.bytes"},
		{"succeeded_age=1d", "queue.mail.success.ageMs"}, {"succeeded_count=5", "queue.mail.success.count"},
		{"succeeded_bytes=1MB", "queue.mail.success.bytes"}, {"failed_age=", "queue.mail.failure.ageMs"},
		{"failed_count=5", "queue.mail.failure.count"}, {"failed_bytes=", "queue.mail.failure.bytes"},
		{"canceled_age=1w", "queue.mail.canceled.ageMs"}, {"canceled_count=", "queue.mail.canceled.count"},
		{"canceled_bytes=1GB", "queue.mail.canceled.bytes"},
	}},
	"limit.create": {
		role: "operate", typed: "scope=TASK&name=t&kind=CONCURRENCY&n=3", wrong: "period=1m",
		taken: "scope=QUEUE&name=mail&kind=RATE&period=1s",
	},
	"limit.set": {role: "operate", subject: "name=mail&scope=QUEUE&kind=RATE", wrong: "n=a", edits: [][2]string{
		{"n=5", "limit.RATE.n"}, {"period=2w1d1h", "limit.RATE.periodMs"}, {"burst=2", "limit.RATE.burst"},
	}},
	"limit.pause":  {role: "operate", typed: "name=t&period=2h", wrong: "period=2"},
	"limit.delete": {role: "operate", subject: "name=mail&scope=QUEUE&kind=RATE"},

	"schedule.create": {role: "operate", typed: "name=new&task=t&cron=0 3 1 1 *", wrong: "cron=61 * * * *", taken: "name=old"},
	"schedule.set": {role: "operate", subject: "name=old", wrong: "zone=Mars", edits: [][2]string{
		{"cron=0 4 1 1 *", "schedule.old.cron"}, {"zone=", "schedule.old.zone"}, {"missed=SKIP", "schedule.old.missed"},
		{"lateness=1h", "schedule.old.lateMs"}, {"overlap=SKIP", "schedule.old.overlap"},
		{"jitter=", "schedule.old.jitterMs"}, {"input=", "schedule.old.input.inline"},
		{"every=52w&cron=", "schedule.old.cron schedule.old.everyMs"},
	}},
	"schedule.backfill": {
		role: "operate", subject: "name=old", typed: "from=2024-06-01T00:00&to=2025-06-01T00:00", wrong: "to=2020-01-01T00:00",
	},
	"schedule.trigger": {role: "operate", subject: "name=old"},
	"schedule.pause":   {role: "operate", subject: "name=old"},
	"schedule.resume":  {role: "operate", subject: "name=old", notTwice: needsState},
	"schedule.delete":  {role: "operate", subject: "name=old"},

	"batch.create": {role: "submit", typed: "name=new", wrong: "name="},
	"batch.cancel": {role: "submit", subject: "name=BATCH"},
	"batch.close":  {role: "submit", subject: "name=BATCH"},
	"batch.reopen": {role: "submit", subject: "name=BATCH", notTwice: needsState},
	"batch.delete": {role: "operate", subject: "name=BATCH", notTwice: needsState},

	"source.create": {role: "operate", typed: "name=new&task=t&secret=" + secret, wrong: "task=a b", taken: "name=old"},
	"source.set": {role: "operate", subject: "name=old", wrong: "about=id", edits: [][2]string{
		{"secret=whsec_AAAA9r8GKYqrTwjUPD8ILPZIo2LaLaSw", ""}, {"signal=yes", "source.old.signal"},
		{"about=/n", "source.old.about"}, {"events=", "source.old.events"}, {"scheme=stripe", "source.old.scheme"},
	}},
	"source.pause":    {role: "operate", subject: "name=old"},
	"source.resume":   {role: "operate", subject: "name=old", notTwice: needsState},
	"source.delete":   {role: "operate", subject: "name=old"},
	"endpoint.create": {role: "operate", typed: "name=new&url=https://127.0.0.1/", wrong: "url=crm", taken: "name=old"},
	"endpoint.set": {role: "operate", subject: "name=old", wrong: "events=job.born", edits: [][2]string{
		{"url=https://127.0.0.1/b", "endpoint.old.url"}, {"events=job.failure, task.dead", "endpoint.old.events"},
		{"workflows=", "endpoint.old.workflows"}, {"rotate=true", "endpoint.old.status"},
	}},
	"endpoint.pause":  {role: "operate", subject: "name=old"},
	"endpoint.resume": {role: "operate", subject: "name=old", notTwice: needsState},
	"endpoint.test":   {role: "operate", subject: "name=old", notTwice: guardedOnly},
	"endpoint.delete": {role: "operate", subject: "name=old"},
	"delivery.again":  {role: "operate", subject: "name=x", notTwice: guardedOnly},
	"delivery.failed": {role: "operate", subject: "name=old", notTwice: guardedOnly},
	"delivery.now":    {role: "operate", subject: "name=old", notTwice: guardedOnly},

	"namespace.create": {role: "operate", typed: "name=NS-new&jobs=5", wrong: "bytes=5KB", taken: "name=NS"},
	"namespace.set": {role: "operate", subject: "name=NS", wrong: "period=2d", edits: [][2]string{
		{"jobs=50", "quota.jobs"}, {"bytes=1MB", "quota.bytes"}, {"slots=3", "quota.slots"},
		{"rate=11", "quota.rate.n"}, {"period=1h", "quota.rate.periodMs"},
	}},
	"namespace.delete": {role: "operate", subject: "name=NS", notTwice: guardedOnly},
	"token.create":     {role: "admin", typed: "name=NS&role=work&lives=1d", wrong: "lives=long", taken: "name=read"},
	"token.revoke":     {role: "admin", subject: "name=NS", notTwice: needsState},
	"decoder.set":      {role: "read", typed: "decoder=http://127.0.0.1:1/", wrong: "decoder=javascript:x"},
}

// leavesNoState has the actions whose effect the API does not list.
var leavesNoState = []string{"link.create", "decoder.set"}

// TestRules walks the table of actions on a real node.
func TestRules(t *testing.T) {
	open := startNode(t)
	t.Run("the first token", func(t *testing.T) { open = checkFirstToken(t, open) })
	roles := []string{"read", "submit", "operate", "admin"}
	users := map[string]user{"admin": open}
	for _, role := range roles[:3] {
		users[role] = open.withToken(role, role)
	}
	t.Run("roles", func(t *testing.T) { checkRoles(t, roles, users) })
	t.Run("retention", func(t *testing.T) { checkRetention(open.inNamespace(t, "retention")) })
	t.Run("waits", func(t *testing.T) { checkWaits(open.inNamespace(t, "waits")) })
	t.Run("a function's waits", func(t *testing.T) { checkFunctionWaits(t, open) })
	for do, hasForm := range dashboard.ActionsWithForms() {
		c, ok := uses[do]
		if !ok {
			t.Errorf("%s has no row in uses", do)
		}
		if !ok || c.notTwice != "" {
			continue
		}
		t.Run(do, func(t *testing.T) {
			t.Parallel()
			for _, query := range []*string{&c.subject, &c.typed, &c.taken} {
				*query = strings.ReplaceAll(*query, "NS", do)
			}
			u := open.inNamespace(t, do)
			if hasForm {
				checkRefusals(u, do, c)
			}
			if c.edits != nil {
				checkEdits(u, do, c)
				return
			}
			before := u.state()
			last := u.finish(u.open(do, c.subject, hasForm), c.typed)
			once := u.state()
			if len(changes(before, once)) == 0 && !slices.Contains(leavesNoState, do) {
				t.Error("it has changed nothing")
			}
			if again := u.send(last, c.typed); hasForm && again.status != http.StatusSeeOther {
				t.Errorf("the second click has status %d:\n%s", again.status, again.text)
			}
			if paths := changes(once, u.state()); paths != nil {
				t.Errorf("the second click has changed %q", paths)
			}
		})
	}
}

// checkRefusals tries a wrong value, and a name that exists.
func checkRefusals(u user, do string, c use) {
	before := u.state()
	for _, wrong := range []string{c.wrong, c.taken} {
		if wrong == "" {
			continue
		}
		typed := must(url.ParseQuery(c.typed))
		for name, value := range must(url.ParseQuery(wrong)) {
			typed[name] = value
		}
		p := u.send(u.open(do, c.subject, true), typed.Encode())
		if p.status == http.StatusOK { // only the cluster knows
			p = u.send(p, "")
		}
		field, _, _ := strings.Cut(wrong, "=")
		if wrong == c.taken {
			field = "name"
		}
		if p.status != http.StatusConflict || !strings.Contains(p.text, `id="error-`+field+`"`) {
			u.Errorf("%s: status %d, and no error beside %s:\n%s", wrong, p.status, field, p.text)
		}
		for name := range typed {
			want := strings.ReplaceAll(typed.Get(name), "\x00", "\uFFFD")
			if got := p.form.Get(name); name != "secret" && got != want {
				u.Errorf("%s: the field %s came back as %q, want %q", wrong, name, got, want)
			}
		}
		if strings.Contains(p.text, secret) {
			u.Errorf("%s: the form shows the secret", wrong)
		}
	}
	if paths := changes(before, u.state()); paths != nil {
		u.Errorf("a refused form has changed %q", paths)
	}
}

// checkEdits saves a form untouched, then with each field changed, twice, and then after another edit.
func checkEdits(u user, do string, c use) {
	before, first := u.state(), u.open(do, c.subject, true)
	u.finish(first, "")
	if paths := changes(before, u.state()); paths != nil {
		u.Errorf("the untouched form has changed %q", paths)
	}
	untried := slices.Clone(first.fields)
	for _, edit := range c.edits {
		typed, want := edit[0], edit[1]
		untried = slices.DeleteFunc(untried, must(url.ParseQuery(typed)).Has)
		last := u.finish(u.open(do, c.subject, true), typed)
		if again := u.send(last, typed); again.status != http.StatusSeeOther {
			u.Errorf("%s: the second click has status %d:\n%s", typed, again.status, again.text)
		}
		after := u.state()
		if got := strings.Join(changes(before, after), " "); got != want {
			u.Errorf("%s has changed %q, want %q", typed, got, want)
		}
		before = after
	}
	if len(untried) > 0 {
		u.Errorf("uses has no edit of %q", untried)
	}
	stale := u.send(first, c.wrong)
	if !strings.Contains(stale.text, "changed since you opened") || changes(before, u.state()) != nil {
		u.Errorf("a stale form was not refused:\n%s", stale.text)
	}
	field, _, _ := strings.Cut(c.wrong, "=")
	current := u.open(do, c.subject, true).form
	theirs := current.Get(field)
	if theirs != first.form.Get(field) && !strings.Contains(stale.text, "replaces their value") {
		u.Errorf("the conflict does not show the other value %q:\n%s", theirs, stale.text)
	}
	for name, value := range current {
		if got := stale.form.Get(name); name != field && name != "page" && got != value[0] {
			u.Errorf("after the conflict %s is %q, want the current %q", name, got, value[0])
		}
	}
}

var offer = regexp.MustCompile(`name="do" value="(\w+\.\w+)"|do=(\w+\.\w+)|href="(retry|fork|start|bulk)\?`)

// checkRoles compares what pages offer with the hand-written roles, and those with what the API allows.
func checkRoles(t *testing.T, roles []string, users map[string]user) {
	admin := users["admin"].inNamespace(t, "roles")
	pages := map[string]string{"retry": "job.retry", "fork": "job.fork", "start": "task.run", "bulk": "jobs.all"}
	offered := map[string]map[string]bool{}
	for _, role := range roles {
		u := admin
		u.token = users[role].token
		offered[role] = map[string]bool{}
		for _, path := range []string{
			"jobs?state=RUNNING", "job?id=LATER", "job?id=ASKS", "job?id=ENDED", "map?id=MAP&step=each", "versions",
			"queue?name=mail", "limits", "schedules", "schedule?name=old", "batches", "batch?id=BATCH", "webhooks",
			"deliveries?endpoint=old", "namespaces", "tokens",
		} {
			for _, m := range offer.FindAllStringSubmatch(u.get(path).text, -1) {
				offered[role][m[1]+m[2]+pages[m[3]]] = true
			}
		}
	}
	for do, hasForm := range dashboard.ActionsWithForms() {
		c := uses[do]
		least := slices.Index(roles, c.role)
		isRare := do == "decoder.set" || do == "job.again" // for an encoded value, and a job that has succeeded
		if hasForm && !isRare && !offered["admin"][do] {
			t.Errorf("no page leads to the form %s", do)
		}
		for rank, role := range roles {
			if got, want := offered[role][do], offered["admin"][do] && rank >= least; got != want {
				t.Errorf("%s is offered to the role %s: %t, want %t", do, role, got, want)
			}
		}
		if least > 0 {
			u := admin
			u.token = users[roles[least-1]].token
			p := u.open(do, c.subject, hasForm)
			if !hasForm {
				p = u.send(p, "")
			}
			if !strings.Contains(p.text, "role") || p.status < 400 {
				t.Errorf("%s is not refused for the role %s: status %d", do, roles[least-1], p.status)
			}
		}
	}
}

// checkFirstToken returns the admin that the form has created.
func checkFirstToken(t *testing.T, u user) user {
	hello := &apiv1.Hello{Worker: "w", Queues: []*apiv1.QueueSlots{{Queue: "q", Slots: 1}}, Kinds: []*apiv1.TaskKind{{Name: "w"}}}
	must(u.api().PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: hello}))
	asked := u.send(u.open("token.create", "", true), "name=root&role=admin")
	if !strings.Contains(asked.text, "cuts off 1 connected worker") {
		t.Errorf("the page does not warn:\n%s", asked.text)
	}
	if tokens := must(u.api().ListTokens(t.Context(), &apiv1.ListTokensRequest{})).GetTokens(); len(tokens) > 0 {
		t.Errorf("there are tokens before the confirmation: %v", tokens)
	}
	u.send(asked, "")
	u.token = regexp.MustCompile(`ff_\w+`).FindString(asked.text)
	if p := u.get("tokens"); p.status != http.StatusOK || strings.Contains(p.text, u.token) {
		t.Errorf("with the secret that was shown: status %d\n%s", p.status, p.text)
	}
	return u
}

func checkRetention(u user) {
	if p := u.open("queue.purge", "name=mail", true); !strings.Contains(p.text, "1 job will be canceled") {
		u.Errorf("clearing the queue does not count its jobs:\n%s", p.text)
	}
	before := u.state()
	asked := u.send(u.open("queue.set", "name=mail", true), "canceled_count=1")
	if !strings.Contains(asked.text, "deletes about 1 of the 2 canceled jobs") || changes(before, u.state()) != nil {
		u.Fatalf("the form has not asked:\n%s", asked.text)
	}
	if p := u.send(asked, "canceled_bytes=1"); !strings.Contains(p.text, ">Confirm<") {
		u.Errorf("the confirmation also held for other values:\n%s", p.text)
	}
	u.finish(asked, "")
	if p := u.get("queue?name=mail"); !strings.Contains(p.text, "at most 1 job,") {
		u.Errorf("the queue's page lacks its retention:\n%s", p.text)
	}
}

// checkWaits answers a job's first wait from two forms. The second must not answer the next wait.
func checkWaits(u user) {
	const subject = "name=ASKS&signal=ok&wait=WAIT"
	first, second := u.open("job.signal", subject, true), u.open("job.signal", subject, true)
	link := u.send(u.open("link.create", subject, true), "person=ann&answers=Yes")
	u.finish(first, "input=true")
	before := u.state()
	refused := u.send(second, "input=true")
	for _, p := range []page{refused, u.send(refused, ""), u.send(link, ""), u.open("job.signal", subject, true)} {
		if p.status < 400 || !strings.Contains(p.text, "has ended") {
			u.Errorf("status %d:\n%s", p.status, p.text)
		}
	}
	if paths := changes(before, u.state()); paths != nil {
		u.Errorf("a late answer has changed %q", paths)
	}
}

// checkFunctionWaits answers a paused function twice. Its first answer is still buffered then.
func checkFunctionWaits(t *testing.T, u user) {
	ok := sdk.NewSignal[bool]("ok")
	asks := durable.Define("asks", func(ctx context.Context, _ int) (bool, error) {
		if _, err := durable.Receive(ctx, ok, time.Hour); err != nil {
			return false, err
		}
		return durable.Receive(ctx, ok, time.Hour)
	})
	client := must(sdk.NewClient(sdk.ClientConfig{Addresses: []string{u.address}, Token: u.token}))
	defer client.Close()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(asks)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	defer running.Wait()
	defer stop()
	id := must(asks.Submit(ctx, client, 1)).ID()
	link := regexp.MustCompile(`href="form\?([^"]*job.signal[^"]*)"`)
	nextForm := func(old string) string {
		for {
			if m := link.FindStringSubmatch(u.get("job?id=" + id).text); m != nil && html.UnescapeString(m[1]) != old {
				return html.UnescapeString(m[1])
			}
		}
	}
	u.T = t
	subject := nextForm("")
	first, second := u.open("job.signal", subject, true), u.open("job.signal", subject, true)
	must(u.api().PauseJob(ctx, &apiv1.PauseJobRequest{Id: id}))
	u.finish(first, "input=true")
	if p := u.send(second, "input=true"); p.status != http.StatusConflict {
		t.Errorf("beside a buffered answer: status %d", p.status)
	}
	must(u.api().ResumeJob(ctx, &apiv1.ResumeJobRequest{Id: id}))
	next := nextForm(subject)
	if p := u.send(second, "input=true"); p.status != http.StatusConflict {
		t.Errorf("during the next wait: status %d", p.status)
	}
	u.finish(u.open("job.signal", next, true), "input=false")
}
