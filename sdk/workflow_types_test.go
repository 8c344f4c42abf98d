package sdk_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math/big"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// says returns a task whose result is its name.
func says[T any](name string) *sdk.Task[T, string] {
	return sdk.NewTask(name, func(context.Context, T) (string, error) { return name, nil })
}

func identity[T any](name string, opts ...sdk.TaskOption) *sdk.Task[T, T] {
	return sdk.NewTask(name, func(_ context.Context, v T) (T, error) { return v, nil }, opts...)
}

func branchOn[T any](field func(*T) *bool) func(sdk.Ref[T]) sdk.Ref[string] {
	return func(in sdk.Ref[T]) sdk.Ref[string] {
		return sdk.If(sdk.Pick(in, field), sdk.Const(in, 0), says[int]("yes"), says[int]("no"))
	}
}

func inCluster(t *testing.T, f func(t *testing.T, c *sdktest.Cluster)) {
	synctest.Test(t, func(t *testing.T) { f(t, sdktest.NewCluster(t, 1)) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEqual[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func wantText(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is not in: %v", part, got)
		}
	}
}

// runJSON runs a workflow on an input that was not encoded from its Go type.
func runJSON[In, Out any](t *testing.T, w *sdk.Workflow[In, Out], input string) (out Out, err error) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, w)
		id, _, submitErr := c.Client().SubmitRaw(t.Context(), sdk.RawJob{Graph: w.Graph(), Input: []byte(input)})
		check(t, submitErr)
		out, err = w.Attach(c.Client(), id).Await(t.Context())
	})
	return out, err
}

// logText collects log records.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logText) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// captureWarnings collects what the process logs during the test.
func captureWarnings(t *testing.T) *logText {
	l, before := new(logText), log.Writer()
	sdk.ForgetWarnings()
	log.SetOutput(l) // the default handler of slog writes there
	t.Cleanup(func() { log.SetOutput(before) })
	return l
}

// renamed keeps its field under another name, and aliased under the usual one.
type (
	renamed struct{ VIP bool }
	aliased struct{ VIP bool }
	oneWay  struct{ VIP bool }
	yesOrNo struct{ VIP bool }
	opaque  struct{ VIP bool }
	assumed struct{ VIP bool }
)

func (r renamed) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]bool{"is_vip": r.VIP}) }

func (r *renamed) UnmarshalJSON(doc []byte) error {
	var m map[string]bool
	err := json.Unmarshal(doc, &m)
	r.VIP = m["is_vip"]
	return err
}

func (a aliased) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"VIP": a.VIP, "A": a.VIP})
}

func (o oneWay) MarshalJSON() ([]byte, error) { return renamed(o).MarshalJSON() }

func (y yesOrNo) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[bool]string{true: "yes", false: "no"}[y.VIP])
}

func (y *yesOrNo) UnmarshalJSON(doc []byte) error {
	y.VIP = string(doc) == `"yes"`
	return nil
}

func (opaque) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }

func (a *assumed) UnmarshalJSON(doc []byte) error {
	a.VIP = true
	return json.Unmarshal(doc, (*opaque)(a))
}

func TestPick_FollowsTheJSONMethodsOfAStruct(t *testing.T) {
	warnings := captureWarnings(t)
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", branchOn(func(r *renamed) *bool { return &r.VIP })), renamed{true}), "yes")
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", branchOn(func(a *aliased) *bool { return &a.VIP })), aliased{true}), "yes")
	type outer struct{ Customer *renamed }
	nested := sdk.NewWorkflow("w", branchOn(func(o *outer) *bool { return &o.Customer.VIP }))
	wantEqual(t, sdktest.Run(t, nested, outer{&renamed{true}}), "yes")
	wantEqual(t, sdktest.Run(t, nested, outer{}), "no")
	got, err := runJSON(t, nested, `{"customer": {"IS_VIP": true}}`) // that decoder minds the case
	wantEqual(t, fmt.Sprint(got, err), "no<nil>")
	got, err = runJSON(t, sdk.NewWorkflow("w", branchOn(func(a *assumed) *bool { return &a.VIP })), `{}`)
	wantEqual(t, fmt.Sprint(got, err), "yes<nil>")
	wantEqual(t, warnings.String(), "")

	wantText(t, sdk.Check("w", branchOn(func(o *oneWay) *bool { return &o.VIP })), "workflow_types_test.go:", `as "is_vip" but decodes it from "VIP"`)
	wantText(t, sdk.Check("w", branchOn(func(y *yesOrNo) *bool { return &y.VIP })), "workflow_types_test.go:", "cannot find its field VIP")
	check(t, sdk.Check("w", branchOn(func(o *opaque) *bool { return &o.VIP })))
	wantText(t, warnings, "may not find a selected field", "workflow_types_test.go:")
}

// millis insists on one of the layouts that time.Time reads.
type millis struct{ At time.Time }

const millisLayout = "2006-01-02T15:04:05.000Z"

func (m millis) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"At": m.At.Format(millisLayout)})
}

func (m *millis) UnmarshalJSON(doc []byte) (err error) {
	var text struct{ At string }
	if err = json.Unmarshal(doc, &text); err == nil {
		m.At, err = time.Parse(millisLayout, text.At)
	}
	return err
}

func picking[T, F any](field func(*T) *F) func(sdk.Ref[T]) sdk.Ref[F] {
	return func(in sdk.Ref[T]) sdk.Ref[F] { return sdk.Then(sdk.Pick(in, field), identity[F]("same")) }
}

func TestPick_PassesOnATimeInAnotherLayout(t *testing.T) {
	at := time.Date(2026, time.May, 4, 3, 2, 1, 0, time.UTC)
	field := func(m *millis) *time.Time { return &m.At }
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", picking(field)), millis{at}), at)

	wantText(t, sdk.Check("w", func(in sdk.Ref[millis]) sdk.Ref[string] {
		return sdk.Switch(sdk.Pick(in, field), in, says[millis]("other"), sdk.On(at, says[millis]("then")))
	}), "workflow_types_test.go:", "cannot compare")
	wantText(t, sdk.Check("w", func(in sdk.Ref[millis]) sdk.Ref[sdk.Received[int]] {
		return sdk.AwaitSignal(in, sdk.NewSignal[int]("s"), sdk.About(sdk.Pick(in, field)))
	}), "workflow_types_test.go:", "cannot compare")
	wantText(t, sdk.Check("w", func(in sdk.Ref[time.Time]) sdk.Ref[millis] {
		return sdk.Then(sdk.Join(sdk.Into(in, field)), identity[millis]("same"))
	}), "cannot find its field At")
}

// envelope has a decoder, and fields that have no ordinary sample. It reads Moved from "other".
type envelope struct {
	Body, Moved any
	ID          [2]byte
	Total       *big.Int
}

func (e *envelope) UnmarshalJSON(doc []byte) error {
	type plain envelope
	var other struct{ Other any }
	err := errors.Join(json.Unmarshal(doc, (*plain)(e)), json.Unmarshal(doc, &other))
	e.Moved = other.Other
	return err
}

func TestPick_AcceptsANestedDecoderThatReadsTheField(t *testing.T) {
	type outer struct{ Inner envelope }
	warnings := captureWarnings(t)
	in := outer{envelope{Body: "x", ID: [2]byte{3, 4}, Total: big.NewInt(5)}}
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", picking(func(o *outer) *any { return &o.Inner.Body })), in), "x")
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", picking(func(o *outer) *[2]byte { return &o.Inner.ID })), in), in.Inner.ID)
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", picking(func(o *outer) **big.Int { return &o.Inner.Total })), in).Int64(), 5)
	wantEqual(t, warnings.String(), "")
	wantText(t, sdk.Check("w", picking(func(o *outer) *any { return &o.Inner.Moved })), "encoded as JSON")
}

func TestInto_OverwritesWhatItsFunctionStores(t *testing.T) {
	type report struct{ Words []string }
	w := sdk.NewWorkflow("w", func(in sdk.Ref[[]string]) sdk.Ref[report] {
		return sdk.Then(sdk.Join(sdk.Into(in, func(r *report) *[]string { r.Words = []string{}; return &r.Words })), identity[report]("same"))
	})
	wantEqual(t, fmt.Sprint(sdktest.Run(t, w, []string{"a"})), "{[a]}")
}

func TestPick_RejectsAnAssignment(t *testing.T) {
	type order struct{ Currency, Fallback string }
	build := func(o sdk.Ref[order]) sdk.Ref[string] {
		return sdk.Then(sdk.Pick(o, func(o *order) *string {
			if o.Currency == "" {
				o.Currency = "EUR"
			}
			return &o.Currency
		}), identity[string]("same"))
	}
	wantText(t, sdk.Check("w", build), "workflow_types_test.go:", "changes the field")

	// The assignment must not hide a choice that only a later sample reveals.
	wantText(t, sdk.Check("w", picking(func(o *order) *string {
		if o.Fallback != "" {
			return &o.Fallback
		}
		o.Currency = "EUR"
		return &o.Currency
	})), "depending on the value")
}

func TestPick_RejectsLogic(t *testing.T) {
	type order struct {
		Cents, Limit int
		Name         string
		Items        []int
		Coupon       *string
		Large, Other bool
	}
	for want, fields := range map[string][]func(*order) *bool{
		"changes the field": {
			func(o *order) *bool { o.Large = o.Cents > 100; return &o.Large },
			func(o *order) *bool { o.Large = o.Name == "x"; return &o.Large },
			func(o *order) *bool { o.Large = o.Large && len(o.Items) == 0; return &o.Large },
		},
		"depending on the value": {
			func(o *order) *bool { return map[bool]*bool{true: &o.Large, false: &o.Other}[o.Cents > 100] },
			func(o *order) *bool { return map[bool]*bool{true: &o.Large, false: &o.Other}[o.Cents < o.Limit] },
			func(o *order) *bool { return map[bool]*bool{true: &o.Large, false: &o.Other}[o.Coupon == nil] },
		},
	} {
		for _, field := range fields {
			wantText(t, sdk.Check("w", branchOn(field)), "workflow_types_test.go:", want)
		}
	}
}

func TestIf_FailsOnAValueThatGoCannotDecode(t *testing.T) {
	type order struct{ Paid bool }
	w := sdk.NewWorkflow("w", branchOn(func(o *order) *bool { return &o.Paid }))
	_, err := runJSON(t, w, `{"Paid": "true"}`)
	wantText(t, err, `input/Paid: it must be true or false, but is the string "true"`)
	_, err = runJSON(t, w, `true`)
	wantText(t, err, `must be an object with the field "Paid", but is true`)
}

func TestIf_ReadsASignalAsGoDoes(t *testing.T) {
	type decision struct{ Approved bool }
	decided, raw := sdk.NewSignal[decision]("decided"), sdk.NewSignal[json.RawMessage]("decided")
	w := sdk.NewWorkflow("w", func(in sdk.Ref[int]) sdk.Ref[string] {
		value := sdk.Pick(sdk.AwaitSignal(in, decided), func(r *sdk.Received[decision]) *decision { return &r.Value })
		return branchOn(func(d *decision) *bool { return &d.Approved })(value)
	})
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, w)
		job, err := w.Submit(t.Context(), c.Client(), 0)
		check(t, err)
		send := func(doc string) error { return raw.Send(t.Context(), c.Client(), sdk.ToJob(job.ID()), []byte(doc)) }
		wantText(t, send(`{"approved": "`+strings.Repeat("y", 50)+`"}`), `signal decided: its field Approved must be true or false, but is the string "yy`, `y"...`)
		wantText(t, send(`true`), `its value must be an object with the field "Approved", but is true`)
		check(t, send(`{"approved": true}`))
		got, err := job.Await(t.Context())
		wantEqual(t, fmt.Sprint(got, err), "yes<nil>")
	})
}

func TestPickAndInto_HonorTheStringOption(t *testing.T) {
	type quoted struct {
		N    int    `json:"n,string"`
		Name string `json:"name,string"`
	}
	w := sdk.NewWorkflow("w", func(in sdk.Ref[quoted]) sdk.Ref[quoted] {
		n, name := func(q *quoted) *int { return &q.N }, func(q *quoted) *string { return &q.Name }
		joined := sdk.Join(sdk.Into(sdk.Then(sdk.Pick(in, n), identity[int]("n")), n), sdk.Into(sdk.Pick(in, name), name))
		again := sdk.Join(sdk.Into(sdk.Pick(joined, n), n), sdk.Into(sdk.Then(sdk.Pick(joined, name), identity[string]("name")), name))
		return sdk.Then(again, identity[quoted]("both"))
	})
	secret, err := sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 16)})
	check(t, err)
	for _, codec := range []sdk.Codec{nil, secret} {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = codec })
			c.StartWorker(sdk.WorkerConfig{}, w)
			job, err := w.Submit(t.Context(), c.Client(), quoted{7, `a"b`})
			check(t, err)
			got, err := job.Await(t.Context())
			check(t, err)
			wantEqual(t, got, quoted{7, `a"b`})
		})
	}
}

type region int

func (r region) String() string { return [...]string{"north", "south"}[r] }

func TestAbout_MatchesTheGoValue(t *testing.T) {
	type shard struct {
		Region region `json:"region,omitempty"`
	}
	ready := sdk.NewSignal[bool]("ready")
	w := sdk.NewWorkflow("w", func(s sdk.Ref[shard]) sdk.Ref[sdk.Received[bool]] {
		return sdk.AwaitSignal(s, ready, sdk.About(sdk.Pick(s, func(s *shard) *region { return &s.Region })), sdk.OrFail(time.Hour))
	})
	warnings := captureWarnings(t)
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		for r := range region(2) {
			job, err := w.Submit(t.Context(), c.Client(), shard{r})
			check(t, err)
			check(t, ready.Send(t.Context(), c.Client(), sdk.ToSubject(r), true))
			_, err = job.Await(t.Context())
			check(t, err)
		}
		wantEqual(t, warnings.String(), "")
		check(t, sdk.NewSignal[bool]("elsewhere").Send(t.Context(), c.Client(), sdk.ToSubject(region(1)), true))
		wantText(t, warnings, "a subject is sent as it prints", "elsewhere")
	})
}

func TestPartitionBy_ReadsTheGoValue(t *testing.T) {
	type mail struct {
		Tenant string
		Shard  int    `json:"shard,omitempty"`
		Zone   string `json:"zone,string"`
	}
	warnings := captureWarnings(t)
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		partition := func(task sdk.Submittable[mail, mail], opts ...sdk.SubmitOption) string {
			job, err := task.Submit(t.Context(), c.Client(), mail{Tenant: "acme", Zone: "eu"}, opts...)
			check(t, err)
			status, err := job.Status(t.Context())
			check(t, err)
			return status.GetPartition()
		}
		for pointer, want := range map[string]string{"/tenant": "acme", "/shard": "0", "/zone": "eu"} {
			task := identity[mail]("send", sdk.PartitionBy(pointer))
			wantEqual(t, partition(task), want)
			wantEqual(t, partition(sdk.NewWorkflow("w", func(m sdk.Ref[mail]) sdk.Ref[mail] { return sdk.Then(m, task) })), want)
		}
		wantEqual(t, partition(identity[mail]("send"), sdk.PartitionBy("/tenant")), "acme")
		c.StartWorker(sdk.WorkerConfig{}, sdk.NewTask("announced", func(ctx context.Context, m mail) (mail, error) {
			<-ctx.Done()
			return m, ctx.Err()
		}, sdk.PartitionBy("/tenant")))
		time.Sleep(time.Second)
		wantEqual(t, partition(sdk.Declare[mail, mail]("announced")), "acme")
	})
	wantEqual(t, warnings.String(), "")
}

func TestPartitionBy_WarnsOnceThatItBypassesTheCodec(t *testing.T) {
	type mail struct{ Tenant string }
	send, logged := identity[mail]("send", sdk.PartitionBy("/tenant")), new(logText)
	codec, err := sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 16)})
	check(t, err)
	sdk.ForgetWarnings()
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec, cfg.Logger = codec, logged.logger() })
		_, err := send.Submit(t.Context(), c.Client(), mail{"acme"}, sdk.Partition("a hash"))
		check(t, err)
		wantEqual(t, logged.String(), "")
		_, err = sdk.SubmitBatch(t.Context(), c.Client(), send, []mail{{"acme"}, {"globex"}})
		check(t, err)
		wantEqual(t, strings.Count(logged.String(), "in plain text"), 1)
	})
}

type tiered struct {
	Tier int `json:"tier,omitempty"`
}

var otherTier, freeTier = says[tiered]("other"), says[tiered]("free")

func byTier(in sdk.Ref[tiered]) sdk.Ref[string] {
	return sdk.Switch(sdk.Pick(in, func(o *tiered) *int { return &o.Tier }), in, otherTier, sdk.On(0, freeTier))
}

func TestSwitch_SeesAnOmittedZeroWhereverItsGraphRuns(t *testing.T) {
	w := sdk.NewWorkflow("tiers", byTier)
	plan := sdk.NewTask("plan", func(_ context.Context, in tiered) (sdk.Plan[string], error) {
		return sdk.Build("planned", in, tiersInline(w))
	})
	for _, build := range []func(sdk.Ref[tiered]) sdk.Ref[string]{
		byTier, tiersInline(w),
		func(in sdk.Ref[tiered]) sdk.Ref[string] { return sdk.ThenJob(in, w) },
		func(in sdk.Ref[tiered]) sdk.Ref[string] { return sdk.Expand(in, plan) },
	} {
		wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", build), tiered{}, sdktest.Register(w)), "free")
	}
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		check(t, w.Schedule(t.Context(), c.Client(), tiered{}, sdk.Schedule{Name: "s", Every: time.Minute}))
		c.StartWorker(sdk.WorkerConfig{}, w)
		time.Sleep(90 * time.Second)
		var results []string
		for job, err := range c.Client().List(t.Context(), sdk.JobFilter{}) {
			check(t, err)
			got, err := w.Attach(c.Client(), job.GetId()).Await(t.Context())
			check(t, err)
			results = append(results, got)
		}
		wantEqual(t, fmt.Sprint(results), "[free]")
	})
}

func tiersInline(w *sdk.Workflow[tiered, string]) func(sdk.Ref[tiered]) sdk.Ref[string] {
	return func(in sdk.Ref[tiered]) sdk.Ref[string] { return sdk.Then(in, w) }
}

// A job or batch that release 0.3 has submitted keeps its meaning, and can be submitted again.
func TestGraph_WithoutTypesKeepsItsMeaning(t *testing.T) {
	w := sdk.NewWorkflow("tiers", byTier)
	old := dag.WithoutTypes(w.Graph())
	if want := `"when":[{"of":{"op":"pick","of":{"op":"input"},"at":"/tier"},"is":[0]}]`; !bytes.Contains(old, []byte(want)) {
		t.Fatalf("%s lacks %s", old, want)
	}
	check(t, dag.Version5Error(old))
	wantText(t, dag.Version5Error(w.Graph()), `json: unknown field "as"`)
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, w)
		for _, same := range []sdk.SubmitOption{sdk.JobID(sdk.NewJobID()), sdk.JobKey("k")} {
			id, _, err := c.Client().SubmitRaw(t.Context(), sdk.RawJob{Graph: old, Input: []byte("{}")}, same)
			check(t, err)
			job, err := w.Submit(t.Context(), c.Client(), tiered{}, same)
			check(t, err)
			got, err := job.Await(t.Context())
			wantEqual(t, fmt.Sprint(job.ID(), got, err), id+"other<nil>")
		}
	})
}

// The expected shape is that of release 0.3. Graphs store its hash.
func TestSettled_KeepsItsFingerprint(t *testing.T) {
	wantEqual(t, jsontype.Shape(reflect.TypeFor[sdk.Settled[int]]()), `{"error":{"message":string,"stack":string,"type":string},"value":int}`)
}

func TestGraph_DropsTypesThatWouldExceedALimit(t *testing.T) {
	warnings := captureWarnings(t)
	w := sdk.NewWorkflow("large", func(in sdk.Ref[tiered]) sdk.Ref[string] {
		slack := dag.MaxEncoded - len(dag.WithoutTypes(sdk.NewWorkflow("large", padded(0)).Graph()))
		return padded(slack)(in)
	})
	wantEqual(t, len(w.Graph()), dag.MaxEncoded)
	wantText(t, warnings, "too large to carry its Go types")
}

func padded(n int) func(sdk.Ref[tiered]) sdk.Ref[string] {
	return func(in sdk.Ref[tiered]) sdk.Ref[string] {
		return sdk.Then(sdk.Zip(byTier(in), sdk.Const(in, strings.Repeat("x", n))), says[sdk.Pair[string, string]]("last"))
	}
}

func TestIf_FailsTheAttemptWhoseResultLacksTheField(t *testing.T) {
	type before struct{ Fraud bool }
	type after struct{ IsFraud bool }
	deployed := sdk.NewTask("check", func(context.Context, int) (after, error) { return after{true}, nil })
	declared, fraud := sdk.Declare[int, before]("check"), func(b *before) *bool { return &b.Fraud }
	nested := sdk.NewWorkflow("nested", branchOn(fraud))
	build := func(in sdk.Ref[int]) sdk.Ref[string] { return sdk.Then(sdk.Then(in, declared), nested) }
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, deployed, nested)
		job, err := sdk.NewWorkflow("w", build).Submit(t.Context(), c.Client(), 0)
		check(t, err)
		time.Sleep(time.Second)
		why, err := c.Client().Explain(t.Context(), job.ID())
		check(t, err)
		wantText(t, why, "attempt 1 of 25 failed", "lacks the field", "Fraud")
		c.StartWorker(sdk.WorkerConfig{}, declared.Bind(func(context.Context, int) (before, error) {
			return before{true}, nil
		}))
		got, err := job.Await(within(t, time.Hour))
		wantEqual(t, fmt.Sprint(got, err), "yes<nil>")
	})
	once := declared.With(sdk.NoRetry())
	for errorType, source := range map[string]func(sdk.Ref[int]) sdk.Ref[before]{
		"fanfold.MissingField": func(in sdk.Ref[int]) sdk.Ref[before] {
			return sdk.FirstOf([]sdk.Ref[before]{sdk.Then(in, once)})
		},
		// A child job does not know what its parent tests.
		"fanfold.BadCondition": func(in sdk.Ref[int]) sdk.Ref[before] {
			child := func(in sdk.Ref[int]) sdk.Ref[before] { return sdk.Then(in, once) }
			return sdk.ThenJob(in, sdk.NewWorkflow("child", child))
		},
	} {
		w := sdk.NewWorkflow("w", func(in sdk.Ref[int]) sdk.Ref[string] { return sdk.Then(source(in), nested) })
		_, err := sdktest.Try(t, w, 0, sdktest.Register(deployed))
		if failed, _ := errors.AsType[*sdk.JobError](err); failed == nil || failed.Type != errorType {
			t.Errorf("got %v, want %s", err, errorType)
		}
		wantText(t, err, `the result lacks the field "Fraud"`)
	}

	// Inputs and joins may leave fields out.
	got, err := runJSON(t, sdk.NewWorkflow("w", branchOn(fraud)), `{}`)
	wantEqual(t, fmt.Sprint(got, err), "no<nil>")
	type both struct{ A, B bool }
	joining := sdk.NewWorkflow("joining", func(in sdk.Ref[bool]) sdk.Ref[both] {
		return sdk.Join(sdk.Into(sdk.Then(in, identity[bool]("a")), func(b *both) *bool { return &b.A }))
	})
	wantEqual(t, sdktest.Run(t, sdk.NewWorkflow("w", func(in sdk.Ref[bool]) sdk.Ref[string] {
		return branchOn(func(b *both) *bool { return &b.B })(sdk.ThenJob(in, joining))
	}), true), "no")
}

func jobLog(t *testing.T, c *sdktest.Cluster, id string) (lines []string) {
	for entry, err := range c.Client().Logs(t.Context(), id, sdk.LogFilter{}) {
		check(t, err)
		lines = append(lines, entry.GetLine().GetText())
	}
	return lines
}
