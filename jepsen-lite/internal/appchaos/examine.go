package appchaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// examine stops the nodes, replays their log, and looks up every acknowledged job in the result.
// Equal hashes show that the nodes had the state that the replay has.
func (r *run) examine(ctx context.Context, acksFile string) error {
	asking, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := r.term(asking); err != nil {
		return err
	}
	// Read first: the user's clients may still be submitting, and later jobs are beyond the index.
	acks, err := os.ReadFile(acksFile)
	if err != nil {
		return err
	}
	index, hashes, err := r.hashes(asking)
	if err != nil {
		return err
	}
	if err := r.site.StopNodes(asking); err != nil {
		r.report.Exits = append(r.report.Exits, err.Error())
	}
	var nodes []committedlog.Node
	for _, n := range r.site.Nodes {
		nodes = append(nodes, committedlog.Node{ID: n.ID, Data: n.Data, Archive: n.Archive, Applied: index})
	}
	replay, err := committedlog.Read(ctx, nodes, false)
	if replay != nil {
		defer replay.Close()
	}
	if err != nil {
		return err
	}
	if replay.Bug != "" {
		return errors.New("the replay of the log failed: " + replay.Bug)
	}
	r.report.Divergences = replay.Disagreements
	for i, hash := range hashes {
		if hash != replay.Hashes[index] {
			r.report.Divergences = append(r.report.Divergences, fmt.Sprintf("the state of node %s differs from a replay of the log", nodes[i].ID))
		}
	}
	if r.App != nil {
		r.submissions = r.aimDir().Submissions()
		r.signals = r.aimDir().Signals()
	}
	r.report.Repeats = checker.Repeats(replay.Entries)
	err = r.report.countJobs(string(acks), replay.Entries, func(id fsm.JobID) error {
		_, _, err := replay.Machine.JobHead(id)
		return err
	})
	if err := errors.Join(err, r.listUnsuccessful(replay.Machine)); err != nil || r.App == nil {
		return err
	}
	return r.judge(replay)
}

// listUnsuccessful finds the failed and unfinished jobs. A failed child is its parent's concern.
func (r *run) listUnsuccessful(m *fsm.Machine) error {
	v := m.View()
	defer v.Close()
	for after := (fsm.JobID{}); ; {
		page, next, err := v.Jobs(fsm.JobFilter{}, after, 1000)
		for _, j := range page {
			text := fmt.Sprintf("job %s of %s", j.ID, j.Workflow)
			switch {
			case j.State == fsm.JobFailure && j.PartOf.IsZero():
				if whole, _ := v.Job(j.ID); whole != nil && whole.Error != nil {
					text += fmt.Sprintf(": %.300s", whole.Error.Err.GetMessage())
					if r.App != nil && whole.Error.Err.GetType() == "fanfold.Interrupted" {
						r.interrupted = append(r.interrupted, j.ID.String())
						continue
					}
				}
				r.report.Failed = append(r.report.Failed, text)
			case !j.State.Ended() && r.isAbandoned(v, j.ID):
				r.unsignaled = append(r.unsignaled, j.ID.String())
			case !j.State.Ended() && (r.settled.IsZero() || j.CreatedMS < r.settled.UnixMilli()):
				r.report.Unfinished = append(r.report.Unfinished, text+": "+whyUnfinished(v, j.ID))
			}
		}
		if after = next; err != nil || after.IsZero() {
			return err
		}
	}
}

// isAbandoned reports whether a job awaits a signal from a sender that may have given up on a lost
// answer, which is no bug.
func (r *run) isAbandoned(v *fsm.View, id fsm.JobID) bool {
	if len(r.signals.Lost) == 0 {
		return false
	}
	chain, err := v.Chain(id, "", nil)
	if err != nil {
		return false
	}
	cause := chain[len(chain)-1]
	isReceiver := func(lost stepfault.Submission) bool { return lost.Job == cause.Job.String() }
	senderFailed := r.signalGaveUp || slices.ContainsFunc(r.signals.Lost, isReceiver)
	return senderFailed && cause.Reasons[0].Why == "WAITING" // as `fanfold explain` has it
}

// whyUnfinished returns the cause that `fanfold explain` shows.
func whyUnfinished(v *fsm.View, id fsm.JobID) string {
	chain, err := v.Chain(id, "", nil)
	if err != nil {
		return err.Error()
	}
	cause := chain[len(chain)-1]
	text := fmt.Sprintf("step %s: %.600s", cause.Step, cause.Reasons[0].Text)
	if cause.Job != id {
		return fmt.Sprintf("it waits for job %s, %s", cause.Job, text)
	}
	return text
}

// hashes returns the state hash of each node at one log index.
func (r *run) hashes(ctx context.Context) (index uint64, hashes []string, err error) {
	err = r.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.HashState(ctx, &apiv1.HashStateRequest{})
		index = res.GetIndex()
		return err
	})
	if err != nil {
		return 0, nil, fmt.Errorf("hash the state: %w", err)
	}
	for _, n := range r.site.Nodes {
		api, err := r.site.API(n)
		if err != nil {
			return 0, nil, err
		}
		for { // a node that was just restarted may not be listening yet
			res, err := api.NodeHash(ctx, &apiv1.NodeHashRequest{Index: index, WaitMs: 20_000})
			if err == nil && res.GetHash() != "" {
				hashes = append(hashes, res.GetHash())
				break
			}
			if !wait.Sleep(ctx, 100*time.Millisecond) {
				return 0, nil, errors.Join(fmt.Errorf("node %s did not reach log index %d: see %s", n.ID, index, n.Log), err)
			}
		}
	}
	return index, hashes, nil
}

// countJobs classifies the acknowledged jobs. One that is missing was purged if the log shows that
// it finished, and is lost otherwise.
func (r *Report) countJobs(acks string, entries []committedlog.Entry, find func(fsm.JobID) error) error {
	finished := map[fsm.JobID]bool{}
	for _, e := range entries {
		if e.Result != nil {
			for _, f := range e.Result.Finished {
				finished[f.Job] = true
			}
		}
	}
	ids := strings.Fields(acks)
	slices.Sort(ids)
	for _, text := range slices.Compact(ids) {
		id, err := ulid.ParseStrict(text)
		if err != nil {
			continue // a node was killed while writing it, and so never acknowledged it
		}
		r.Acknowledged++
		switch err := find(fsm.JobID(id)); {
		case err == nil:
		case !errors.Is(err, fsm.ErrNotFound):
			return err
		case finished[fsm.JobID(id)]:
			r.Purged++
		default:
			r.Lost = append(r.Lost, text)
		}
	}
	return nil
}
