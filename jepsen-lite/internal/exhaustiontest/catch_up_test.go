//go:build full && linux

package exhaustiontest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

var stateMB = flag.Int("state-mb", 0, "the size of the state in TestCatchUp_OfALargeState, which skips without it")

func (s *site) mountDisk(n *node, mib int) {
	s.check(syscall.Mount("none", n.Data, "tmpfs", 0, fmt.Sprintf("size=%dm", mib)))
	s.t.Cleanup(func() { _ = syscall.Unmount(n.Data, syscall.MNT_DETACH) })
}

func usedPercent(n *node) uint64 {
	var disk syscall.Statfs_t
	_ = syscall.Statfs(n.Data, &disk)
	return 100 - disk.Bavail*100/disk.Blocks
}

// prose returns text that compresses to about a third.
func prose(seed, size int) string {
	var text strings.Builder
	for _, c := range []byte(noise(seed, size/8)) {
		text.WriteString("word of" + string(c))
	}
	return text.String()
}

// store submits 10 MB to a queue without workers.
func (s *site) store(c *sdk.Client, round int, fill func(seed, size int) string) {
	s.each(50, func(i int) error {
		_, err := produce.Submit(s.ctx, c, order{Filler: fill(50*round+i, 200_000)}, sdk.Queue("backlog"))
		return err
	})
}

// underLoad calls f while jobs run one after another, and logs the slowest.
func (s *site) underLoad(f func()) {
	c := s.client()
	s.work(sdk.WorkerConfig{}, produce)
	ctx, stop := context.WithCancel(s.ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		jobs, slowest := 0, time.Duration(0)
		for ; ctx.Err() == nil; jobs++ {
			began := time.Now()
			if _, err := roundTrip(s.ctx, c, newOrder(jobs, 2000, 100)); err != nil {
				s.fail(err)
			}
			slowest = max(slowest, time.Since(began))
			time.Sleep(20 * time.Millisecond)
		}
		s.t.Logf("%d jobs ran meanwhile, the slowest in %v", jobs, slowest)
	})
	f()
}

func TestCatchUp_OnDisksThatAreMostlyFull(t *testing.T) {
	const mib = 500
	for name, fill := range map[string]func(int, int) string{"text": prose, "random": noise} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			for _, n := range s.nodes {
				s.mountDisk(n, mib)
			}
			s.start(s.nodes...)
			c, late, round := s.client(), s.nodes[2], 0
			// The log and unmerged tables take space for a while, so the size of the state decides.
			fillTo := func(percent uint64) {
				for ; s.metric(s.nodes[0], "node_state_bytes") < float64(mib<<20*(percent-15)/100) || usedPercent(s.nodes[0]) < percent; round++ {
					s.store(c, round, fill)
				}
			}
			fillTo(55)
			late.kill()
			time.Sleep(6 * time.Second) // until the leader stops keeping its log for the node
			fillTo(72)
			t.Logf("%d MB of jobs fill %d%% and %d%% of the disks", 10*round, usedPercent(s.nodes[0]), usedPercent(s.nodes[1]))
			s.underLoad(func() {
				s.launch(late)
				s.shows("does not fit beside", "doctor")
				late.kill()
				s.mountDisk(late, mib)
				s.start(late)
			})
			s.run("cluster", "hash")
		})
	}
}

// This is a benchmark. It also runs with the binaries of earlier releases.
func TestCatchUp_OfALargeState(t *testing.T) {
	if *stateMB == 0 {
		t.Skip("needs -state-mb")
	}
	s := newSite(t)
	s.start(s.nodes...)
	c, late := s.client(), s.nodes[2]
	late.kill()
	for round := range *stateMB / 10 {
		s.store(c, round, noise)
	}
	leader := s.leader()
	memory := func(n *node) string {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.Pid))
		return strings.Join(strings.Fields(regexp.MustCompile(`VmHWM.*`).FindString(string(status))), " ")
	}
	s.check(os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", leader.process.Pid), []byte("5"), 0)) // resets the peak
	before := memory(leader)
	s.underLoad(func() { s.start(late) })
	t.Logf("the leader: %s before, %s after; the follower: %s", before, memory(leader), memory(late))
}

func TestDisk_TheDoctorsCommandsFreeABacklog(t *testing.T) {
	s := newSite(t)
	for _, n := range s.nodes {
		s.mountDisk(n, 200)
	}
	s.start(s.nodes...)
	c := s.client()
	for i, full := 0, false; !full; i++ {
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
		_, err := produce.Submit(ctx, c, newOrder(i, 200_000, 0), sdk.Queue("backlog"))
		cancel()
		s.check(nil)
		full = err != nil && s.metric(s.nodes[0], "node_disk_rejecting") == 1
	}
	advice, _ := s.command("doctor")
	commands := regexp.MustCompile("`fanfold ([^`]+)`").FindAllStringSubmatch(advice, 2)
	if len(commands) < 2 {
		t.Fatal(advice)
	}
	for _, command := range commands {
		s.run(strings.Fields(command[1])...)
	}
	s.until("the space is free", func() bool { return s.metric(s.nodes[0], "node_disk_rejecting") == 0 && usedPercent(s.nodes[0]) < 50 })
}
