package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
)

// In the signals workload each job waits for signalsPerJob signals in turn. A task runs between the
// waits, so that a signal can arrive early. The job's input is its key, which is also the signals'
// subject.

const signalsPerJob = 3

// words is a job's result: the signals that it received, in step order.
type words struct {
	A sdk.Received[string] `json:"a"`
	B sdk.Received[string] `json:"b"`
	C sdk.Received[string] `json:"c"`
}

var (
	word     = sdk.NewSignal[string]("chaos.word")
	passWord = sdk.NewTask("chaos.pass", func(_ context.Context, r sdk.Received[string]) (string, error) { return r.Value, nil }, tokenPolicy)
	listener = sdk.NewWorkflow("chaos.listener", func(key sdk.Ref[string]) sdk.Ref[words] {
		a := sdk.AwaitSignal(key, word, sdk.About(key))
		b := sdk.AwaitSignal(sdk.Then(a, passWord), word, sdk.About(key))
		c := sdk.AwaitSignal(sdk.Then(b, passWord), word, sdk.About(key))
		return sdk.Join(
			sdk.Into(a, func(h *words) *sdk.Received[string] { return &h.A }),
			sdk.Into(b, func(h *words) *sdk.Received[string] { return &h.B }),
			sdk.Into(c, func(h *words) *sdk.Received[string] { return &h.C }))
	})
)

func init() {
	register(Workload{
		Name:      "signals",
		About:     "jobs that wait for three signals, sent by job ID or by subject; some arrive early, and some twice",
		Units:     func(string) []sdk.Registrable { return []sdk.Registrable{listener} },
		Run:       runSignals,
		Settle:    settleSignals,
		Check:     checkSignals,
		NoUpgrade: true,
	})
}

func runSignals(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		// The key ends with the number of signals sent by subject. The first of them is
		// sent before the job exists.
		bySubject := r.IntN(signalsPerJob + 1)
		key = fmt.Sprintf("%s-%d", key, bySubject)
		if bySubject > 0 {
			sendWord(ctx, l, client, key, "", 0, r.IntN(3) == 0)
		}
		id := runListener(ctx, l, client, key)
		for i := min(bySubject, 1); i < signalsPerJob; i++ {
			sendWord(ctx, l, client, key, id, i, r.IntN(3) == 0)
		}
	})
	return nil
}

// runListener submits a job and returns its ID, or "" if the submission was not acknowledged.
func runListener(ctx context.Context, l *Load, client, key string) string {
	call, cancel := context.WithTimeout(ctx, opTimeout)
	defer cancel()
	job, err := submitKeyed(call, l, client, key, listener, key)
	if err != nil {
		return ""
	}
	return job.ID()
}

// sendWord sends a job its ith signal. A repeat uses the same address and key, so that it is
// deduplicated.
func sendWord(ctx context.Context, l *Load, client, key, id string, i int, twice bool) {
	to := sdk.ToSubject(key)
	if bySubject, _ := strconv.Atoi(key[strings.LastIndexByte(key, '-')+1:]); i >= bySubject {
		if id == "" {
			return // the job's ID is unknown
		}
		to = sdk.ToJob(id)
	}
	name := wordKey(key, i)
	times := 1
	if twice {
		times = 2
	}
	for range times {
		call, cancel := context.WithTimeout(ctx, opTimeout)
		_, _ = l.Do(client, "signal", name, "", func() (string, error) {
			return "", word.Send(call, l.Client, to, name, sdk.SignalKey(name))
		})
		cancel()
	}
}

func wordKey(key string, i int) string { return key + "/" + strconv.Itoa(i) }

// settleSignals resends every signal and waits for the jobs. Signals that already arrived are
// deduplicated by key.
func settleSignals(ctx context.Context, l *Load) error {
	// A submission of unknown outcome may have created a job, which would otherwise wait forever.
	for _, op := range l.History.Ops() {
		if op.Kind == "submit" && op.Outcome == history.Unknown {
			runListener(ctx, l, "settle", op.Key)
		}
	}
	for _, op := range acknowledged(l.History.Ops()) {
		for i := range signalsPerJob {
			sendWord(ctx, l, "settle", op.Key, op.Value, i, false)
		}
		if _, err := l.Do("settle", "await", op.Value, "", func() (string, error) {
			_, err := listener.Attach(l.Client, op.Value).Await(ctx)
			return "", err
		}); err != nil {
			return errors.Join(fmt.Errorf("acknowledged job %s did not receive all its signals after the faults were healed", op.Value), err)
		}
	}
	return nil
}

// accepted is a signal that the cluster accepted and did not deduplicate.
type accepted struct {
	to, key string // to is a job ID or a subject
	index   uint64
}

// listened holds the keys of the signals that a job received.
type listened struct {
	job  string
	keys []string // in the order of its steps
}

// checkSignals compares the signals that jobs received with those in the log.
func checkSignals(e *evidence.Evidence) []evidence.Verdict {
	var sent []accepted
	for _, entry := range e.Ledger.Entries {
		for i, c := range entry.Commands {
			k, ok := c.Kind.(*fsmpb.Command_SendSignal)
			if !ok || k.SendSignal.Name != word.Name() {
				continue
			}
			if a := entry.Result.Answers[i]; a.Refusal == nil && !a.Existing && !a.Again {
				sent = append(sent, accepted{string(k.SendSignal.Job) + k.SendSignal.Subject, k.SendSignal.Key, entry.Index})
			}
		}
	}
	told := map[string]bool{}
	for _, op := range e.Ops {
		if op.Kind == "signal" && op.Outcome == history.OK {
			told[op.Key] = true
		}
	}
	return judgeSignals(sent, listeners(e), told)
}

// listeners reads the results of the successful jobs from the final state.
func listeners(e *evidence.Evidence) (all []listened) {
	v := e.Ledger.Machine.View()
	defer v.Close()
	for _, j := range e.Jobs(fsm.JobFilter{Workflow: listener.Name(), State: fsm.JobSuccess}) {
		var doc strings.Builder
		var h words
		if err := v.JobResult(&doc, j.ID); err != nil || json.Unmarshal([]byte(doc.String()), &h) != nil {
			h = words{} // an invalid result counts as no signals
		}
		all = append(all, listened{j.ID.String(), []string{h.A.Key, h.B.Key, h.C.Key}})
	}
	return all
}

// judgeSignals checks the successful jobs. told holds the keys of the acknowledged signals.
func judgeSignals(sent []accepted, jobs []listened, told map[string]bool) []evidence.Verdict {
	once := evidence.Verdict{ID: "S11", Rule: "a signal is consumed once, however often it was sent"}
	order := evidence.Verdict{ID: "S11", Rule: "signals to one recipient are consumed in the order of their arrival"}
	kept := evidence.Verdict{ID: "S11", Rule: "every acknowledged signal is in the log"}
	place, by := map[string]accepted{}, map[string]string{}
	for _, s := range sent {
		once.Count++
		if was, again := place[s.key]; again {
			once.Violate(fmt.Sprintf("index %d: signal %s is accepted as new, but was already accepted at index %d", s.index, s.key, was.index))
			continue
		}
		place[s.key] = s
	}
	for _, h := range jobs {
		last := map[string]accepted{} // by address
		for _, key := range h.keys {
			order.Count++
			s, known := place[key]
			was := last[s.to]
			switch {
			case !known:
				once.Violate(fmt.Sprintf("job %s received signal %q, which no client sent", h.job, key))
				continue
			case by[key] != "":
				once.Violate(fmt.Sprintf("job %s received signal %s, and so did job %s", h.job, key, by[key]))
			case was.index > s.index:
				order.Violate(fmt.Sprintf("job %s received signal %s (index %d) before %s (index %d)", h.job, was.key, was.index, key, s.index))
			}
			by[key], last[s.to] = h.job, s
		}
	}
	for key := range told {
		kept.Count++
		if _, ok := place[key]; !ok {
			kept.Violate("signal " + key + " was acknowledged, but is not in the log")
		}
	}
	return []evidence.Verdict{once, order, kept}
}
