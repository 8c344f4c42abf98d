// Package sdktest tests workflows without a server. It runs the production Raft, scheduler and
// state machine in process, with in-memory disks and network. Time is virtual (testing/synctest),
// so a retry after an hour is instant, and an idle year takes a few seconds at most. The clock
// starts at midnight UTC on 2000-01-01.
//
//	func TestWordCount(t *testing.T) {
//		got := sdktest.Run(t, WordCount, "testdata", sdktest.FailFirst(Count, 2, io.ErrUnexpectedEOF))
//
// # Testing a workflow
//
//   - Running it: [Run], [Try], [Register], [SubmitWith], [Workers].
//   - Starting at another date: [StartClockAt].
//   - Mocking a task: [Fake].
//   - Injecting task failures: [FailFirst], [LoseLease].
//   - Trying every failure point: [Explore], [Replay].
//
// # Testing a handler or a producer
//
//   - Calling a handler directly: [Context].
//   - Asserting what was enqueued: [NewClient], [Enqueued].
//
// # Testing against a cluster
//
//   - Starting one: [NewCluster] in virtual time, [Start] in real time.
//   - Clients and workers: [Cluster.Client], [Cluster.StartWorker].
//   - Crashes and failover: [Cluster.KillLeader], [Cluster.Kill], [Cluster.Restart].
//   - Network partitions: [Cluster.Partition], [Cluster.Cut], [Worker.Isolate], [Cluster.Heal].
//   - Assertions: [Cluster.StateHashes], [Cluster.Counters].
//
// # Warnings
//
// A test logs a warning, with the line and the safe form, where the code under test uses the SDK in
// a way that loses or repeats an effect after a fault. No warning fails the test. Run go test -v to
// see them: with a list of packages, go test hides all output of those that pass.
//
// # Limits
//
// Virtual time does not advance while a handler blocks on something outside the synctest bubble,
// such as a real socket. Replace such handlers with [Fake].
package sdktest
