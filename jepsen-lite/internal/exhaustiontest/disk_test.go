//go:build full && linux

package exhaustiontest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

const resultBytes = 100_000

// fullDisks is a cluster whose accepted jobs have more results than its disks can hold.
type fullDisks struct {
	*site
	c      *sdk.Client
	jobs   []*sdk.Job[string]
	queued *sdk.Job[string] // in a queue without workers

	// The two held tasks run from the start, and return when finish is closed.
	small, large *sdk.Job[string]
	finish       chan struct{}
	starts       atomic.Int32
}

const largeResultBytes = 2 << 20

func (d *fullDisks) mount(mib int, flags uintptr) {
	for _, n := range d.nodes {
		d.check(syscall.Mount("none", n.Data, "tmpfs", flags, fmt.Sprintf("size=%dm", mib)))
	}
}

// fillDisks returns when the cluster has paused.
func fillDisks(t *testing.T, mib int) *fullDisks {
	d := &fullDisks{site: newSite(t), finish: make(chan struct{})}
	d.mount(mib, 0)
	for _, n := range d.nodes {
		t.Cleanup(func() { _ = syscall.Unmount(n.Data, syscall.MNT_DETACH) })
	}
	d.start(d.nodes...)
	d.c = d.client()
	d.startHeldTasks()
	orders := make([]order, mib<<20/resultBytes*11/10)
	for i := range orders {
		orders[i] = newOrder(i, 0, resultBytes)
	}
	var err error
	d.jobs, err = sdk.SubmitBatch(d.ctx, d.c, produce, orders)
	d.check(err)
	d.queued, err = produce.Submit(d.ctx, d.c, order{}, sdk.Queue("unserved"))
	d.check(err)
	for _, n := range d.nodes {
		d.until(n.ID+" has a ballast", func() bool { _, err := os.Stat(filepath.Join(n.Data, "ballast")); return err == nil })
	}
	d.work(sdk.WorkerConfig{Slots: 16}, produce)
	d.awaitPause()
	return d
}

func (d *fullDisks) startHeldTasks() {
	held := sdk.NewTask("held", func(ctx context.Context, size int) (string, error) {
		d.starts.Add(1)
		select {
		case <-d.finish:
			return noise(0, size), nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}, sdk.Queue("held"))
	d.work(sdk.WorkerConfig{Queues: map[string]int{"held": 2}, LeaseTTL: 5 * time.Minute}, held)
	var err error
	d.small, err = held.Submit(d.ctx, d.c, 100)
	d.check(err)
	d.large, err = held.Submit(d.ctx, d.c, largeResultBytes)
	d.check(err)
	d.until("the held tasks run", func() bool { return d.starts.Load() == 2 })
}

// awaitPause waits until the disks are so full that the pause lasts. Compactions take space for a
// moment, and can keep a cluster paused for seconds although it still has room.
func (d *fullDisks) awaitPause() {
	d.t.Helper()
	var last float64
	fullFor := make([]int, len(d.nodes))
	d.until("the cluster is paused and at rest", func() bool {
		done := d.metric(d.nodes[0], "jobs_succeeded_total")
		if done != last || slices.ContainsFunc(d.nodes, func(n *node) bool { return d.metric(n, "node_disk_paused") != 1 }) {
			last = done
			clear(fullFor)
		}
		for i, n := range d.nodes {
			var disk syscall.Statfs_t
			d.check(syscall.Statfs(n.Data, &disk))
			if fullFor[i]++; disk.Bavail > disk.Blocks/4*3/4 { // the pause ends at three quarters of the reserve
				fullFor[i] = 0
			}
		}
		return slices.Max(fullFor) > 9 // two measurements of the disks
	})
	d.t.Logf("%.0f of %d jobs have succeeded; %.0f MiB are free", last, len(d.jobs), d.metric(d.nodes[0], "node_disk_free_bytes")/(1<<20))
}

// checkOperatorsView checks what a user and an operator find during the pause.
func (d *fullDisks) checkOperatorsView() {
	d.awaitReady(d.nodes...)
	d.shows("paused for lack of disk space", "doctor")
	d.shows("DISK_FULL", "explain", d.queued.ID())
	close(d.finish)
	d.check(awaitResult(d.ctx, d.small, 0, 100))
}

// restartOnFullDisks kills all nodes, takes the rest of their disks, and starts them again.
func (d *fullDisks) restartOnFullDisks() {
	// If the fullest node died first, the others would resume, and leave it more to catch up on than
	// its ballast has room for.
	for _, n := range d.nodes {
		d.check(n.process.Signal(syscall.SIGSTOP))
	}
	for _, n := range d.nodes {
		n.kill()
		f, err := os.Create(filepath.Join(n.Data, "filler"))
		d.check(err)
		for block := make([]byte, 1<<20); err == nil; {
			_, err = f.Write(block)
		}
		d.check(f.Close())
	}
	d.start(d.nodes...)
}

// succeeded returns the positions of the jobs that have succeeded.
func (d *fullDisks) succeeded() (all []int) {
	done := make([]bool, len(d.jobs))
	d.each(len(d.jobs), func(i int) error {
		status, err := d.jobs[i].Status(d.ctx)
		done[i] = sdk.State(status.GetState()) == sdk.Success
		return err
	})
	for i := range done {
		if done[i] {
			all = append(all, i)
		}
	}
	return all
}

// checkResumed waits for all jobs. The large result must have waited under its first lease.
func (d *fullDisks) checkResumed() {
	d.check(awaitResult(d.ctx, d.large, 0, largeResultBytes))
	if n := d.starts.Load(); n != 2 {
		d.t.Errorf("the two held tasks started %d times", n)
	}
	d.until("all jobs have succeeded", func() bool { return int(d.metric(d.nodes[0], "jobs_succeeded_total")) >= len(d.jobs)+2 })
	_, err := roundTrip(d.ctx, d.c, newOrder(1, 0, 100))
	d.check(err)
	d.run("cluster", "hash")
}

// The short form, for the smoke tier.
func TestDisk_ResumesWhenTheDisksAreEnlarged(t *testing.T) {
	d := fillDisks(t, 64)
	d.checkOperatorsView()
	d.restartOnFullDisks()
	d.mount(256, syscall.MS_REMOUNT)
	d.checkResumed()
	d.each(len(d.jobs), func(i int) error { return awaitResult(d.ctx, d.jobs[i], i, resultBytes) })
}

func TestDisk_ResumesWhenJobsAreDeleted(t *testing.T) {
	d := fillDisks(t, 128)
	d.checkOperatorsView()
	before := d.succeeded()

	d.run("cluster", "transfer")
	d.awaitPause()
	d.restartOnFullDisks()
	d.shows("low on disk space", "submit", "--task", "produce", "-i", "{}")
	d.shows("low on disk space", "signal", "send", "go", "--about", "x")
	if status, err := d.large.Status(d.ctx); err != nil || sdk.State(status.State).Ended() {
		t.Fatalf("the large result has not waited: %+v, %v", status, err)
	}
	// Nothing is dispatched, so a result that was lost would not come again.
	d.each(len(before), func(i int) error { return awaitResult(d.ctx, d.jobs[before[i]], before[i], resultBytes) })

	d.run("queue", "set", "default", "--keep", "success:count=10")
	d.checkResumed()
}
