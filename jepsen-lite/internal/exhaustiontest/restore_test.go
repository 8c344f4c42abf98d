//go:build full && linux

package exhaustiontest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// ledger is a payment service that records the key of every request for an effect.
type ledger struct {
	mu   sync.Mutex
	keys map[string][]string
}

func (l *ledger) pay(ctx context.Context, effect string) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys[effect] = append(l.keys[effect], sdk.Key(ctx))
	return effect, nil
}

func (l *ledger) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.keys)
}

// All disks are lost, and the cluster is restored to a point before any effect. The worker stays up.
func TestRestore_RepeatsNoEffectUnderAnotherKey(t *testing.T) {
	const jobs, effectsOfJob = 10, 6
	s, l := newSite(t), &ledger{keys: map[string][]string{}}
	afterPoint, restored := make(chan struct{}), make(chan struct{})
	var started sync.WaitGroup
	started.Add(jobs)
	pay := sdk.NewTask("pay", l.pay)
	one := sdk.NewWorkflow("one", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, pay) })
	many := sdk.NewWorkflow("many", func(in sdk.Ref[[]string]) sdk.Ref[[]string] { return sdk.EachJob(in, one) })
	saga := durable.Define("saga", func(ctx context.Context, id string) (string, error) {
		<-afterPoint
		durable.CompensateWithKey(ctx, "hold", pay, func(string) string { return "refund " + id })
		_, _ = durable.Step(ctx, "hold", func(context.Context) (int, error) { return 0, nil })
		_, _ = durable.Call(ctx, pay, "call "+id)
		_, _ = durable.Call(ctx, many, []string{"item 1 " + id, "item 2 " + id})
		return "", sdk.Permanent(errors.New("out of stock"))
	})
	// This one keeps its lease through the restore, and then meets a shorter journal.
	var seen sync.Map
	steps := durable.Define("steps", func(ctx context.Context, id string) (string, error) {
		if _, again := seen.LoadOrStore(id, true); !again {
			started.Done()
		}
		<-afterPoint
		_, _ = durable.Step(ctx, "a", func(ctx context.Context) (string, error) { return l.pay(ctx, "step a "+id) })
		_, _ = durable.Step(ctx, "b", func(ctx context.Context) (string, error) {
			defer func() { <-restored }()
			return l.pay(ctx, "step b "+id)
		})
		return durable.Step(ctx, "c", func(context.Context) (string, error) { return id, nil })
	}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1}))

	s.start(s.nodes...)
	s.work(sdk.WorkerConfig{Slots: 10 * jobs}, saga, steps, many)
	c, dir := s.client(), t.TempDir()
	go func() {
		if out, err := s.command("backup", dir+"/backups/", "--follow", "--keep", "2"); l.size() == 0 { // the restore ends it too
			s.fail(fmt.Errorf("the backup has ended: %v: %s", err, out))
		}
	}()
	s.awaitBackup()
	var ofSteps []*sdk.Job[string]
	for i := range jobs {
		_, err := saga.Submit(s.ctx, c, fmt.Sprint(i))
		s.check(err)
		job, err := steps.Submit(s.ctx, c, fmt.Sprint(i))
		s.check(err)
		ofSteps = append(ofSteps, job)
	}
	started.Wait()
	time.Sleep(time.Second)
	point := time.Now().UTC().Format(time.RFC3339Nano)
	time.Sleep(time.Second)
	close(afterPoint)
	s.until("all effects have happened", func() bool { return l.size() == jobs*effectsOfJob })
	s.awaitBackup()
	s.restore(dir, point)
	close(restored)

	for _, job := range ofSteps {
		_, err := job.Await(s.ctx)
		s.check(err)
	}
	s.until("all jobs have ended", func() bool {
		out, err := s.command("job", "list", "--state", "RUNNING", "-o", "name")
		return err == nil && out == ""
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	distinct := map[string]bool{}
	for effect, keys := range l.keys {
		if distinct[keys[0]] = true; len(keys) < 2 || len(slices.Compact(keys)) != 1 {
			t.Errorf("%s was requested with the keys %q, want one key repeatedly", effect, keys)
		}
	}
	if len(distinct) != jobs*effectsOfJob {
		t.Errorf("%d effects have %d keys", len(l.keys), len(distinct))
	}
}

func (s *site) awaitBackup() {
	applied := s.metric(s.leader(), "node_applied_index")
	s.until("the backup has caught up", func() bool {
		return slices.ContainsFunc(s.nodes, func(n *node) bool { return s.metric(n, "node_backed_up_index") >= applied })
	})
}

// restore replaces the cluster by the backup in dir, as it was at a time.
func (s *site) restore(dir, until string) {
	var peers []string
	for _, n := range s.nodes {
		n.kill()
		s.check(os.RemoveAll(n.Data))
		peers = append(peers, n.ID+"="+n.Raft+"/"+n.API)
	}
	s.run("restore", dir+"/backups/", "--peers", strings.Join(peers, ","), "--data", dir+"/restored", "--until", until)
	for _, n := range s.nodes {
		s.check(os.Rename(filepath.Join(dir, "restored", n.ID), n.Data))
	}
	s.start(s.nodes...)
	s.run("cluster", "resume", "--yes")
}
