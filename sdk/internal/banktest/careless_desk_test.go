package banktest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// carelessTicket is an order at a desk that types whatever comes to mind, twice. Only when it is
// refused does it look the keys up, and it then answers truthfully.
type carelessTicket struct {
	*ticket
	random   *rand.Rand
	accepted map[string]int // answers, by flag
}

func TestCarelessDesk_RepeatsNoEffect(t *testing.T) {
	accepted := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			invariants.Skip = true
			synctest.Test(t, func(t *testing.T) { runCarelessDesk(t, seed, accepted) })
		})
	}
	if accepted["no-effect"] == 0 || accepted["same-key"] == 0 {
		t.Errorf("the cluster has accepted only the answers %v", accepted)
	}
}

func runCarelessDesk(t *testing.T, seed uint64, accepted map[string]int) {
	s := &store{troubles: map[int]trouble{}, online: map[int]bool{}, books: map[string]*booking{}}
	s.ignored = map[int][]string{}
	c := s.catalog()
	shapes := slices.Concat(c.graphs(), c.functions(), c.halfSagas())
	units := []sdk.Registrable{c.sendTask, c.voidTask()}
	for _, shape := range shapes {
		units = append(units, shape.unit)
	}
	cluster := sdktest.NewCluster(t, 1)
	cluster.StartWorker(sdk.WorkerConfig{}, units...)
	var desk sync.WaitGroup
	var tickets []*ticket
	for n, shape := range slices.Repeat(shapes, 2) {
		k := &carelessTicket{
			ticket: &ticket{store: s, t: t, client: cluster.Client(), shape: shape},
			random: rand.New(rand.NewPCG(seed, uint64(n))), accepted: accepted,
		}
		k.shape.signals = false
		k.submit(n, troubles[k.random.IntN(len(troubles))], k.random)
		tickets = append(tickets, k.ticket)
		desk.Go(k.handle)
	}
	desk.Wait()
	time.Sleep(time.Hour)
	for _, k := range tickets {
		k.auditCareless()
	}
}

// halfSagas have steps without a compensation after one that has.
func (c *catalog) halfSagas() []shape {
	type ref = sdk.Ref[purchase]
	invoice := func(ctx context.Context, p purchase) (purchase, error) {
		return p, c.book(ctx, p.Order, "invoice", "")
	}
	invoiceTask := sdk.NewTask("invoice", invoice)
	charge := func(ctx context.Context, p purchase) error {
		durable.CompensateWithKey(ctx, "pay", c.voidTask(), func(key string) string { return key })
		return stepOf("pay", c.pay)(ctx, p)
	}
	commit := func(ctx context.Context, _ purchase) error {
		durable.Commit(ctx)
		return nil
	}
	shipOnce := sdk.NewTask("ship-once", func(ctx context.Context, p purchase) (purchase, error) {
		return p, c.bookUnder(fmt.Sprint(sdk.Key(ctx), "#", sdk.Fence(ctx)), p.Order, "parcel b", p.Parcels[1].Zip)
	}, sdk.AtMostOnce())
	invoiced := []string{"invoice", "parcel b", "payment 0"}
	rest := chain("rest", invoiceTask, c.shipTask)
	ship := stepOf("ship", c.ship)
	committed := function("committed", oneParcel, callOf(c.charge), commit, ship)
	return []shape{
		{unit: chain("invoiced", c.charge, invoiceTask, c.shipTask), effects: invoiced},
		{unit: chain("at-most-once", c.payTask, shipOnce), effects: oneParcel},
		{effects: oneParcel, unit: sdk.NewWorkflow("beside", func(p ref) ref {
			return sdk.Then(p, c.shipTask, sdk.After(sdk.Then(p, c.charge)))
		})},
		{effects: invoiced, unit: sdk.NewWorkflow("charged-child", func(p ref) ref {
			return sdk.ThenJob(sdk.Then(p, c.charge), rest)
		})},
		function("invoiced-steps", invoiced, charge, stepOf("invoice", invoice), ship),
		function("invoiced-calls", invoiced, callOf(c.charge), callOf(invoiceTask), callOf(c.shipTask)),
		function("invoiced-chain", invoiced, charge, callOf(rest)),
		function("committed-step", invoiced, charge, commit, stepOf("invoice", invoice), ship),
		committed,
		function("calls-committed", invoiced, callOf(invoiceTask), callOf(committed.unit.(sdk.Unit[purchase, purchase]))),
	}
}

func (c *catalog) voidTask() *sdk.Task[string, bool] {
	if c.void == nil {
		c.void = sdk.NewTask("void", func(_ context.Context, key string) (bool, error) {
			value := ""
			if b := c.standing(key); b != nil {
				value = b.value
			}
			c.reverse(key, value)
			return true, nil
		})
	}
	return c.void
}

func (k *carelessTicket) handle() {
	const actions = 8
	for n := range actions {
		time.Sleep([]time.Duration{time.Second, 6 * time.Minute, time.Hour, time.Hour}[k.random.IntN(4)])
		if n == actions/2 {
			k.mu.Lock()
			k.online[k.order.Order] = true
			k.mu.Unlock()
		}
		family := k.family()
		if len(family) == 0 {
			return
		}
		name, act := k.choose(family[k.random.IntN(len(family))])
		k.insist(name, act)
		k.insist(name, act)
	}
}

// family returns the order's jobs, with their children and forks.
func (k *ticket) family() (all []*sdk.JobStatus) {
	for ids := append([]string{k.job}, k.forks...); len(ids) > 0; ids = ids[1:] {
		job, err := k.client.Status(k.t.Context(), ids[0])
		if err != nil { // it was purged
			continue
		}
		all = append(all, job)
		for child, err := range k.client.List(k.t.Context(), sdk.JobFilter{PartOf: job.Id}) {
			if err == nil && !slices.Contains(ids, child.Id) {
				ids = append(ids, child.Id)
			}
		}
	}
	return all
}

func (k *carelessTicket) choose(job *sdk.JobStatus) (name string, act func(sdk.Answers) error) {
	ctx, id := k.t.Context(), job.Id
	step := job.Steps[k.random.IntN(len(job.Steps))].Name
	entry := fmt.Sprint(1 + k.random.IntN(4))
	corrected := k.order
	corrected.Parcels = slices.Clone(corrected.Parcels)
	corrected.Parcels[1].Zip = rightZip
	fork := func(from string) func(sdk.Answers) error {
		return func(a sdk.Answers) error {
			fork, err := k.client.Fork(ctx, id, from, sdk.WithAnswers(a))
			if err == nil {
				k.forks = append(k.forks, fork)
			}
			return err
		}
	}
	acts := map[string]func(sdk.Answers) error{
		"retry":              func(a sdk.Answers) error { return k.client.Retry(ctx, id, a) },
		"retry again":        func(a sdk.Answers) error { return k.client.Retry(ctx, k.job, a) },
		"rewind to " + entry: func(a sdk.Answers) error { return k.client.RetryFrom(ctx, id, entry, a) },
		"fork":               fork(""),
		"fork from " + step:  fork(step),
		"fork from " + entry: fork(entry),
		"cancel":             func(sdk.Answers) error { return k.client.Cancel(ctx, id, "careless") },
		"bulk retry":         func(sdk.Answers) error { return k.retryInBulk(job.Workflow) },
		"change":             func(a sdk.Answers) error { return k.client.ChangeInput(ctx, k.job, corrected, a) },
	}
	if k.random.IntN(4) == 0 {
		acts["purge"] = func(sdk.Answers) error { return k.client.Purge(ctx, id) }
	}
	names := slices.Sorted(maps.Keys(acts))
	name = names[k.random.IntN(len(names))]
	return name + " " + id, acts[name]
}

func (k *ticket) retryInBulk(workflow string) error {
	filter := &apiv1.ListJobsRequest{Workflow: workflow}
	q := &apiv1.StartBulkRequest{Operation: &apiv1.BulkOperation{Action: "RETRY", Filter: filter}}
	return k.client.Call(k.t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.StartBulk(ctx, q)
		return err
	})
}

// insist runs a command, and answers its questions for as long as it gets new ones.
func (k *carelessTicket) insist(name string, act func(sdk.Answers) error) {
	var answers sdk.Answers
	for {
		err := act(answers)
		k.logf("%s %v: %v", name, answers, err)
		if err == nil {
			k.mu.Lock()
			k.accepted["no-effect"] += len(answers.NoEffect)
			k.accepted["same-key"] += len(answers.SameKey)
			k.mu.Unlock()
			return
		}
		if !errors.Is(err, sdk.ErrConflict) || !k.answer(err.Error(), &answers, strings.HasPrefix(name, "change")) {
			return
		}
	}
}

// answer adds what the desk can truthfully say to a refusal, and reports whether that is anything.
func (k *carelessTicket) answer(refusal string, answers *sdk.Answers, changesInput bool) (added bool) {
	_, questions, _ := strings.Cut(refusal, "nothing was changed: ")
	questions, offers, _ := strings.Cut(questions, ". Check each step")
	offered := map[string][]string{}
	for words := strings.Fields(strings.NewReplacer("`", " ", "'", "").Replace(offers)); len(words) > 1; words = words[1:] {
		offered[words[0]] = append(offered[words[0]], words[1])
	}
	for question := range strings.SplitSeq(questions, "; ") {
		label, _, _ := strings.Cut(strings.TrimPrefix(question, "step "), ": ")
		isNamed := func(name string) bool { return name == label || strings.HasPrefix(name, label+"@") }
		key := keyPattern.FindStringSubmatch(question)
		ruledOut := slices.IndexFunc(offered["--no-effect"], isNamed)
		switch {
		case key != nil && ruledOut >= 0 && !k.hasEffectUnder(key[1]):
			if name := offered["--no-effect"][ruledOut]; !slices.Contains(answers.NoEffect, name) {
				answers.NoEffect = append(answers.NoEffect, name)
				added = true
			}
		case !changesInput && slices.Contains(offered["--same-key"], label) && !slices.Contains(answers.SameKey, label):
			answers.SameKey = append(answers.SameKey, label)
			added = true
		}
	}
	return added
}

// hasEffectUnder looks up the keys that begin like the given one, in the way that the refusals describe.
func (s *store) hasEffectUnder(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	items, isFirstItem := strings.CutSuffix(key, "/0")
	for other, b := range s.books {
		if b.answer == nil && (strings.HasPrefix(other, key) || (isFirstItem && strings.HasPrefix(other, items+"/"))) {
			return true
		}
	}
	return false
}

func (k *ticket) auditCareless() {
	succeeded := slices.ContainsFunc(k.family(), func(job *sdk.JobStatus) bool {
		isTop := job.Id == k.job || (slices.Contains(k.forks, job.Id) && job.Workflow == k.shape.unit.Name())
		return isTop && job.State == "SUCCESS"
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	var effects []string
	for _, b := range k.books {
		if b.order == k.order.Order && b.answer == nil {
			effects = append(effects, b.what)
		}
	}
	slices.Sort(effects)
	faults := k.ignored[k.order.Order]
	if len(slices.Compact(slices.Clone(effects))) < len(effects) {
		faults = append(faults, "an effect has happened twice")
	}
	if succeeded && !slices.Equal(effects, k.shape.effects) {
		faults = append(faults, "the job has succeeded without all of its effects")
	}
	if len(faults) > 0 {
		k.t.Errorf("%s, %s: %s: %q\n%s", k.shape.unit.Name(), k.troubles[k.order.Order].name,
			strings.Join(faults, "; "), effects, strings.Join(k.history, "\n"))
	}
}
