package banktest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/invariants"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// ticket is a failed order at the support desk. The desk knows the right postcode, and nothing about
// the code. It tries `job retry -i`, and then does literally what the messages say.
type ticket struct {
	*store
	t       *testing.T
	client  *sdk.Client
	send    *sdk.Task[delivery, delivery]
	shape   shape
	order   purchase
	job     string
	forks   []string
	keyed   bool
	tooLate bool // a lookup has shown that the parcel has left with the wrong postcode
	history []string
}

func TestSupportDesk_RepairsEachJobWithEachEffectOnce(t *testing.T) {
	checksInvariants := testrun.Sized(false, true) // they take most of the time, so only one seed has them
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			invariants.Skip = !checksInvariants || seed != *firstSeed
			synctest.Test(t, func(t *testing.T) { runDesk(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runDesk(t *testing.T, random *rand.Rand) {
	s := &store{troubles: map[int]trouble{}, online: map[int]bool{}, books: map[string]*booking{}}
	c := s.catalog()
	shapes := append(c.graphs(), c.functions()...)
	units := []sdk.Registrable{c.sendTask}
	for _, shape := range shapes {
		units = append(units, shape.unit)
	}
	cluster := sdktest.NewCluster(t, 1)
	cluster.StartWorker(sdk.WorkerConfig{}, units...)
	var tickets []*ticket
	for _, shape := range shapes {
		for _, trouble := range []trouble{troubles[0], troubles[1+random.IntN(2)], troubles[3+random.IntN(2)]} {
			k := &ticket{store: s, t: t, client: cluster.Client(), send: c.sendTask, shape: shape}
			k.submit(len(tickets), trouble, random)
			tickets = append(tickets, k)
		}
	}
	time.Sleep(time.Hour)
	for _, k := range tickets {
		go k.handle()
	}
	time.Sleep(6 * time.Hour)
	for _, k := range tickets {
		k.audit()
	}
	for _, fault := range s.faults {
		t.Error(fault)
	}
}

func (k *ticket) submit(n int, t trouble, random *rand.Rand) {
	k.mu.Lock()
	k.troubles[n] = t
	k.mu.Unlock()
	k.keyed = random.IntN(2) == 0
	k.order = purchase{
		Order:   n,
		Parcels: []delivery{{n, "a", rightZip}, {n, "b", wrongZip}, {n, "c", rightZip}},
		Confirm: k.shape.signals && random.IntN(2) == 0,
	}
	job, err := k.shape.unit.Submit(k.t.Context(), k.client, k.order, k.keys()...)
	if err != nil {
		k.t.Fatal(err)
	}
	k.job = job.ID()
}

func (k *ticket) keys() []sdk.SubmitOption {
	if !k.keyed {
		return nil
	}
	key := fmt.Sprint("order-", k.order.Order)
	return []sdk.SubmitOption{sdk.JobKey(key), sdk.Unique(sdk.UniqueConfig{Key: key})}
}

var (
	commandPattern = regexp.MustCompile("`fanfold ([^`]*)`")
	keyPattern     = regexp.MustCompile(`idempotency key ([0-9A-Z]{26}/[^\s),;]*[^\s),;.])`)
	sameKeyPattern = regexp.MustCompile("answer for it with `(--same-key [^`]*)`")
	inputPattern   = regexp.MustCompile(`(?:present input|item) is (\{.*\})`)
)

// maxRefusals is how often the desk may be sent elsewhere: to a step, and then to a lookup.
const maxRefusals = 2

func (k *ticket) handle() {
	k.mu.Lock()
	k.online[k.order.Order] = true
	k.mu.Unlock()
	input := k.shownInput()
	commands := []string{"job retry " + k.job + " -i INPUT"}
	for range maxRefusals + 1 {
		err := k.run(commands, strings.ReplaceAll(input, wrongZip, rightZip))
		if err == nil {
			break
		}
		if m := inputPattern.FindStringSubmatch(err.Error()); m != nil {
			input = m[1]
		}
		if m := sameKeyPattern.FindStringSubmatch(err.Error()); m != nil { // the bank remembers every key
			commands[len(commands)-1] += " " + m[1]
			continue
		}
		commands = k.read(err.Error())
	}
	if k.order.Confirm {
		to := sdk.ToJob(k.job)
		if k.keyed {
			to = sdk.ToJobKey(fmt.Sprint("order-", k.order.Order))
		}
		k.logf("signal: %v", confirmed.Send(k.t.Context(), k.client, to, true))
	}
}

// read makes the lookups that a message asks for, and returns the commands that then apply.
func (k *ticket) read(message string) (commands []string) {
	ifNone, otherwise, _ := strings.Cut(message, "Otherwise")
	advice := ifNone
	for _, m := range keyPattern.FindAllStringSubmatch(message, -1) {
		b := k.standing(m[1])
		switch {
		case b == nil:
		case strings.Contains(otherwise, "reverse"):
			k.logf("the desk reverses %s", m[1])
			k.reverse(m[1], b.value)
		default:
			k.logf("the desk finds %s", m[1])
			k.tooLate = true
			advice = otherwise
		}
	}
	for _, m := range commandPattern.FindAllStringSubmatch(advice, -1) {
		commands = append(commands, m[1])
	}
	return commands
}

func (k *ticket) run(commands []string, input string) error {
	for _, command := range commands {
		err := k.client.Call(k.t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			return k.execute(ctx, api, strings.Fields(strings.ReplaceAll(command, "'", "")), []byte(input))
		})
		k.logf("%s: %v", command, err)
		if err != nil {
			return err
		}
		time.Sleep(time.Hour / 2)
	}
	return nil
}

// execute does what the command line does for the words of a command.
func (k *ticket) execute(ctx context.Context, api apiv1connect.FanfoldClient, words []string, doc []byte) (err error) {
	flags := map[string][]string{}
	for i := 1; i < len(words); i++ {
		flags[words[i-1]] = append(flags[words[i-1]], words[i])
	}
	flag := func(name string) string { return strings.Join(flags[name], "") }
	input := &apiv1.Value{Inline: doc}
	switch verb := words[0] + " " + words[1]; {
	case verb == "job retry" && len(words) == 3:
		_, err = api.RetryJob(ctx, &apiv1.RetryJobRequest{Id: words[2]})
	case verb == "job retry":
		_, err = api.RetryJobWithInput(ctx, &apiv1.RetryJobWithInputRequest{
			Id: words[2], Input: input, Step: flag("--step"), NoEffect: flags["--no-effect"],
			Answers: &apiv1.Answers{SameKey: flags["--same-key"]},
		})
	case verb == "job fork":
		_, err = api.ForkJob(ctx, &apiv1.ForkJobRequest{
			Id: words[2], From: flag("--from"), Input: input,
		})
	case verb == "job set":
		n, _ := strconv.ParseUint(flag("--tolerate"), 10, 64)
		q := &apiv1.SetMapRequest{Id: words[2], Step: flag("--step"), Tolerate: &n}
		_, err = api.SetMap(ctx, q)
	case verb == "submit --task" && flag("--task") == k.send.Name():
		var item delivery
		if err = json.Unmarshal(doc, &item); err == nil {
			_, err = k.send.Submit(ctx, k.client, item)
		}
	default:
		k.t.Errorf("the desk does not know the command %q", words)
	}
	return err
}

// shownInput returns the input that `job show` prints.
func (k *ticket) shownInput() string {
	var input bytes.Buffer
	if err := k.client.ReadInput(k.t.Context(), k.job, &input); err != nil {
		k.t.Error(err)
	}
	shown := input.String()
	_ = k.client.Call(k.t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		page, err := api.ListJournal(ctx, &apiv1.ListJournalRequest{Id: k.job, WithValues: true})
		if err == nil && page.Run > 0 {
			shown = string(page.Entries[0].Value)
		}
		return err // a graph has no journal
	})
	return shown
}

func (k *ticket) logf(format string, args ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.history = append(k.history, fmt.Sprintf(format, args...))
}

func (k *ticket) audit() {
	status, err := k.client.Status(k.t.Context(), k.job)
	if err != nil {
		k.t.Fatal(err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var effects, faults []string
	for key, b := range k.books {
		if b.order != k.order.Order || b.answer != nil {
			continue
		}
		effects = append(effects, b.what)
		if b.value == wrongZip && !k.tooLate {
			faults = append(faults, "the parcel under "+key+" has the wrong postcode, and nobody was told")
		}
	}
	slices.Sort(effects)
	if diff := cmp.Diff(k.shape.effects, effects); diff != "" {
		faults = append(faults, "effects (-want +got):\n"+diff)
	}
	// A function that has handled a failure gets it again in every retry with the old input.
	if status.State != "SUCCESS" && !(k.tooLate && status.State == "FAILURE") {
		faults = append(faults, fmt.Sprintf("the job is %s (%s %s), want SUCCESS",
			status.State, status.Activity.GetDetail(), status.Error.GetMessage()))
	}
	if len(faults) > 0 {
		k.t.Errorf("%s, %s: %s\n%s", k.shape.unit.Name(), k.troubles[k.order.Order].name,
			strings.Join(faults, "\n"), strings.Join(k.history, "\n"))
	}
}
