package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// However the holder ends, a submission in the same entry becomes a new job. Neither a dead job nor
// an orphaned lock can block the key (docs/internals/rationale.md, sections 12 and 23).
func TestUnique_KeyIsReleasedInTheEntryThatFinishesItsJob(t *testing.T) {
	u := &fsmpb.Unique{Key: "k"}
	for name, end := range map[string]func(txn.Grant) *fsmpb.Command{
		"success":  func(g txn.Grant) *fsmpb.Command { return fsmtest.Complete(g, `1`) },
		"failure":  func(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "dead", true) },
		"canceled": func(g txn.Grant) *fsmpb.Command { return fsmtest.Cancel(g.Task.Job) },
	} {
		t.Run(name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(fsmtest.OpenWorker("w", 2, "t"))
			g := h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u)).Grants[0]
			h.Existing(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), u), "a")
			h.Refused(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`),
				&fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_REJECT}), refusal.CodeExists)
			r := h.Apply(end(g), fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `3`), u))
			if a := r.Answers[1]; a.Existing || a.Refusal != nil {
				t.Fatalf("the key was not free: %+v", a)
			}
			h.Existing(fsmtest.Unique(fsmtest.Submit("d", fsmtest.Chain(t, 1), `1`), u), "c")
			h.Replay(1)
		})
	}
}

func TestUnique_KeyStaysHeldWhenAWorkerIsLost(t *testing.T) {
	h := fsmtest.NewHarness(t)
	s := h.Apply(fsmtest.OpenWorker("w", 1, "t")).Answers[0].Session
	u := &fsmpb.Unique{Key: "k"}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	h.Apply(fsmtest.CloseWorker(s, true))
	h.Existing(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`), u), "a")
}

func TestUnique_KeysOfOtherWorkflowsAndModesDoNotMeet(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k"}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	h.Created(fsmtest.Unique(fsmtest.Submit("b", fsmtest.MapFold(t, 2, dag.Options{}), `[1]`), u))
	h.Created(fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `1`), &fsmpb.Unique{Key: "k", Derived: true}))
	h.Created(fsmtest.Unique(fsmtest.Submit("d", fsmtest.Chain(t, 1), `1`), &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}))
}

func TestUnique_ReplaceCancelsTheHolder(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	u := &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_REPLACE}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	r := h.Created(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), u))
	if h.State("a") != record.JobCanceled || len(r.Revokes) != 1 || !strings.Contains(h.Job(fsmtest.JobID("a")).CancelReason, fsmtest.JobID("b").String()) {
		t.Fatalf("a is %s (%s), revoked %d", h.State("a"), h.Job(fsmtest.JobID("a")).CancelReason, len(r.Revokes))
	}
	h.Existing(fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `2`), &fsmpb.Unique{Key: "k"}), "b")
	// Repeating the first submission does not revive its job.
	h.Existing(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u), "a")
	if h.State("b") != record.JobRunning {
		t.Fatal("b was replaced by a repetition of a")
	}
}

func TestUnique_UntilStart(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Scope: fsmpb.Unique_UNTIL_START}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`), u))
	h.Existing(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 2), `1`), u), "a")
	r := h.Apply(fsmtest.OpenWorker("w", 1, "t")) // a starts
	c := fsmtest.Submit("c", fsmtest.Chain(t, 2), `1`)
	c.GetSubmitJob().NotBeforeMs = h.Now + 1000
	h.Created(fsmtest.Unique(c, u))
	h.Apply(fsmtest.Complete(r.Grants[0], `1`)) // a's second task starts: c keeps the key
	h.Existing(fsmtest.Unique(fsmtest.Submit("d", fsmtest.Chain(t, 2), `1`), u), "c")
}

func TestUnique_PeriodFreesTheKeyAtTheLatest(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", PeriodMs: 1000}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	h.Now += 999
	h.Existing(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`), u), "a")
	h.Now++
	h.Created(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`), u))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a"))) // a does not hold the key, so this releases nothing
	h.Existing(fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `1`), u), "b")
}

func TestRetryJob_ReacquiresItsUniqueKeyOrIsRejected(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k"}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	h.Created(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`), u))
	h.Refused(fsmtest.Retry(fsmtest.JobID("a")), refusal.CodeExists)
	h.Apply(fsmtest.Cancel(fsmtest.JobID("b")))
	if a := h.Answer(fsmtest.Retry(fsmtest.JobID("a"))); a.Refusal != nil {
		t.Fatal(a.Refusal)
	}
	h.Existing(fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `1`), u), "a")
	h.Refused(fsmtest.Retry(fsmtest.JobID("b")), refusal.CodeExists)
}

func TestThrottle_OneJobPerPeriodRegardlessOfOutcome(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_THROTTLE, PeriodMs: 1000}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.Purge(fsmtest.JobID("a")))
	h.Now += 999
	h.Existing(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), u), "a")
	u.OnConflict = fsmpb.Unique_REJECT
	h.Refused(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), u), refusal.CodeExists)
	h.Now++
	h.Created(fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), u))
}

func TestDebounce_TheLastInputAfterAPause(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 5, "t"))
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000, MaxMs: 2500}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `"first"`), u))
	for i := range 4 { // at 600, 1200, 1800, 2400: the last would be due at 3400, the maximum is 2500
		h.Now += 600
		h.Existing(fsmtest.Unique(fsmtest.Submit(fmt.Sprint("b", i), fsmtest.Chain(t, 1), fmt.Sprint(i)), u), "a")
	}
	h.Existing(fsmtest.Unique(fsmtest.Submit("b0", fsmtest.Chain(t, 1), `0`), u), "a") // a repetition
	h.Existing(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `"first"`), u), "a")
	h.Now += 99
	if r := h.Apply(); len(r.Grants) != 0 {
		t.Fatal("it started too early")
	}
	h.Now++
	r := h.Apply()
	if len(r.Grants) != 1 || h.Input(r.Grants[0]) != `3` {
		t.Fatalf("started %d with %s", len(r.Grants), h.Input(r.Grants[0]))
	}
	h.Created(fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `9`), u)) // starts the next debounce period
	h.Replay(2)
}

func TestDebounce_AnotherGraphTakesThePlaceAndKeepsTheMaximum(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000, MaxMs: 1500}
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)
	h.Created(fsmtest.Unique(c, u))
	h.Now += 900
	d := fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`)
	d.GetSubmitJob().RetainMs = 77
	r := h.Created(fsmtest.Unique(d, u))
	if h.State("a") != record.JobCanceled || r.NextDueMS != h.Now+600 {
		t.Fatalf("a is %s, b due in %d", h.State("a"), r.NextDueMS-h.Now)
	}
}

func TestDebounce_LargeInputsAreReplacedWhole(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000}
	big := func(name string) *fsmpb.Command {
		cmds, v := fsmtest.Upload(name, []byte(`"`+strings.Repeat(name, job.ChunkBytes)+`"`))
		h.Apply(cmds...)
		c := fsmtest.Submit(name, fsmtest.Chain(t, 1), `1`)
		c.GetSubmitJob().Input = v
		return fsmtest.Unique(c, u)
	}
	h.Created(big("a"))
	h.Existing(big("b"), "a")
	h.Existing(fsmtest.Unique(fsmtest.Submit("c", fsmtest.Chain(t, 1), `"small"`), u), "a")
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	h.Now += 1000
	if got := h.Input(h.Apply().Grants[0]); got != `"small"` {
		t.Fatalf("the input is %.20s", got)
	}
	blobs := 0
	h.M.Disk.Scan([]byte{record.TagBlob}, []byte{record.TagChunk + 1}, func(_, _ []byte) bool { blobs++; return true })
	if blobs != 0 {
		t.Fatalf("%d keys of uploads are left", blobs)
	}
}

func TestKeepLatest_OneRunsAndTheLatestWaits(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}
	sub := func(name string) *fsmpb.Command {
		return fsmtest.Unique(fsmtest.Submit(name, fsmtest.Chain(t, 1), `"`+name+`"`), u)
	}
	h.Created(sub("a"))
	h.Created(sub("b")) // a had not started
	if h.State("a") != record.JobCanceled {
		t.Fatalf("a is %s", h.State("a"))
	}
	r := h.Apply(fsmtest.OpenWorker("w", 5, "t"))
	if len(r.Grants) != 1 || h.Input(r.Grants[0]) != `"b"` {
		t.Fatalf("%d started", len(r.Grants))
	}
	h.Created(sub("c"))
	if h.Job(fsmtest.JobID("c")).Unique.WaitsFor != fsmtest.JobID("b") {
		t.Fatal("c does not wait for b")
	}
	if r := h.Created(sub("d")); len(r.Grants) != 0 || h.State("c") != record.JobCanceled {
		t.Fatalf("two run, or c is %s", h.State("c"))
	}
	h.Apply(fsmtest.Failure(r.Grants[0], "again", false)) // the job will retry, so it keeps the key
	if g := h.Last.Grants; len(g) != 0 {
		t.Fatal("d started beside b")
	}
	h.Reopen()
	h.Now += 60_000
	b := h.Apply().Grants[0]
	r = h.Apply(fsmtest.Complete(b, `1`))
	if len(r.Grants) != 1 || h.Input(r.Grants[0]) != `"d"` {
		t.Fatalf("%d started after b", len(r.Grants))
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("d")))
	h.Created(sub("e"))
	h.Replay(2)
}

func TestKeepLatest_TheOneThatWaitsMayBeCanceled(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}
	sub := func(name string) *fsmpb.Command {
		return fsmtest.Unique(fsmtest.Submit(name, fsmtest.Chain(t, 1), `1`), u)
	}
	h.Apply(fsmtest.OpenWorker("w", 5, "t"))
	g := h.Created(sub("a")).Grants[0]
	h.Created(sub("b"))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("b")))
	h.Refused(fsmtest.Retry(fsmtest.JobID("b")), refusal.CodeExists)
	h.Apply(fsmtest.Complete(g, `1`))
	later := sub("c")
	later.GetSubmitJob().NotBeforeMs = h.Now + 500
	h.Apply(fsmtest.Retry(fsmtest.JobID("b")))
	h.Created(later)
	if r := h.Apply(fsmtest.Cancel(fsmtest.JobID("b"))); len(r.Grants) != 0 {
		t.Fatal("c started before its time")
	}
	h.Now += 500
	if r := h.Apply(); len(r.Grants) != 1 {
		t.Fatal("c did not start at its time")
	}
}

func TestUnique_NonsenseIsRefused(t *testing.T) {
	h := fsmtest.NewHarness(t)
	for _, u := range []*fsmpb.Unique{
		{}, {Key: "a\nb"}, {Key: "k", Mode: 9}, {Key: "k", Scope: -1}, {Key: "k", OnConflict: 7}, {Key: "k", PeriodMs: -1},
		{Key: "k", Mode: fsmpb.Unique_THROTTLE}, {Key: "k", Mode: fsmpb.Unique_DEBOUNCE}, {Key: "k", MaxMs: 5},
		{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST, PeriodMs: 5},
		{Key: "k", Mode: fsmpb.Unique_THROTTLE, PeriodMs: 5, OnConflict: fsmpb.Unique_REPLACE},
	} {
		h.Refused(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u), refusal.CodeInvalid)
	}
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)
	c.GetSubmitJob().NotBeforeMs = h.Now + 5
	h.Refused(fsmtest.Unique(c, &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 5}), refusal.CodeInvalid)
	if h.M.State.JobsSubmitted != 0 {
		t.Fatal("something was stored")
	}
}

// An idempotency key lasts for 24 h from the submission, even if the job is purged, and for as long
// as the job runs.
func TestUserKey_DeduplicatesFor24Hours(t *testing.T) {
	h := fsmtest.NewHarness(t)
	keyed := func(name, input string) *fsmpb.Command {
		c := fsmtest.Submit(name, fsmtest.Chain(t, 1), input)
		c.GetSubmitJob().Key = "order-7"
		return c
	}
	h.Created(keyed("a", `1`))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.Purge(fsmtest.JobID("a")))
	h.Now += submit.KeyTTLMS - 1
	h.Existing(keyed("b", `1`), "a")
	h.Refused(keyed("b", `2`), refusal.CodeConflict)
	h.Now++
	h.Created(keyed("b", `2`))   // after 24 h the key is free
	h.Now += 3 * submit.KeyTTLMS // b is still running
	h.Existing(keyed("c", `2`), "b")
	h.Reopen()
	h.Apply(fsmtest.Cancel(fsmtest.JobID("b")))
	h.Created(keyed("c", `3`)) // b has ended, and its 24 h are over
	h.Replay(3)
}

func TestUserKey_OfASubmissionThatWasMerged(t *testing.T) {
	h := fsmtest.NewHarness(t)
	u := &fsmpb.Unique{Key: "k"}
	h.Created(fsmtest.Unique(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), u))
	c := fsmtest.Unique(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), u)
	c.GetSubmitJob().Key = "order-7"
	h.Existing(c, "a")
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	h.Existing(c, "a") // the same answer for 24 h, although a has ended
	h.Now += submit.KeyTTLMS
	h.Created(c)
}

// The timeout of a waiting job starts when it gets the key, not when it is submitted.
func TestKeepLatest_TheTimeOfTheOneThatWaitsBeginsWithItsTurn(t *testing.T) {
	h := fsmtest.NewHarness(t)
	o := &fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}, TimeoutMs: 1000}
	first := h.Apply(fsmtest.OpenWorker("w", 1, "t"), fsmtest.WithOptions(fsmtest.Submit("a", fsmtest.OneStep(t, dag.Options{}), `1`), o)).Grants[0]
	h.Now += 600
	h.Apply(fsmtest.WithOptions(fsmtest.Submit("b", fsmtest.OneStep(t, dag.Options{}), `2`), o))
	h.Now += 300
	if r := h.Apply(fsmtest.Complete(first, `1`)); len(r.Grants) != 1 {
		t.Fatalf("the latest is not granted: %+v", r)
	}
	h.Now += 999 // 1,299 ms after its submission
	h.Apply()
	if s := h.Job(fsmtest.JobID("b")).State; s != record.JobRunning {
		t.Fatalf("999 ms after its turn has come it is %v", s)
	}
	h.Now++
	h.Apply()
	if s := h.Job(fsmtest.JobID("b")).State; s != record.JobFailure {
		t.Fatalf("1,000 ms after its turn has come it is %v", s)
	}
	h.Replay(2)
}

// Equal values share a key, and a job from before version 2 is still found by the key of its bytes.
func TestUnique_ByValue(t *testing.T) {
	h := fsmtest.NewHarness(t)
	derived := func(job, bytes, value string, on fsmpb.Unique_Conflict) *fsmpb.Command {
		return fsmtest.Unique(fsmtest.Submit(job, fsmtest.Chain(t, 1), `1`), &fsmpb.Unique{Key: bytes, ByValue: value, Derived: true, OnConflict: on})
	}
	h.Created(derived("old", "b1", "", 0))
	h.Created(derived("equal", "v", "", 0)) // its bytes are the canonical ones
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	h.Existing(derived("a", "b1", "v", 0), "old")
	h.Existing(derived("a", "v", "v", 0), "equal")
	h.Refused(derived("a", "b1", "v", fsmpb.Unique_REJECT), refusal.CodeExists)
	h.Created(derived("new", "b1", "v", fsmpb.Unique_REPLACE))
	for _, name := range []string{"old", "equal"} {
		if s := h.State(name); s != record.JobCanceled {
			t.Errorf("the replaced job %s is %s", name, s)
		}
	}
	h.Existing(derived("a", "b2", "v", 0), "new")
	h.Created(derived("other", "b2", "w", 0))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("new")))
	h.Created(derived("last", "b3", "v", 0))
	h.Refused(fsmtest.Retry(fsmtest.JobID("new")), refusal.CodeExists)
	h.Replay(3)
}
