// Package simulation runs simulation tests: whole clusters in one process, under virtual
// time, with faults derived from a seed. It checks thousands of short histories, where runs with
// real processes check a few long ones.
//
// Nodes, engines, state machines, and the SDK's clients and workers are the real code. Only their
// I/O is simulated. The Raft network (transport.go) delays, drops, duplicates and reorders
// messages. Disks (disk.go, logdisk.go) lose unsynced data in a power failure at any chosen write.
// Wall clocks can be wrong. Time comes from testing/synctest, so a minute of timeouts costs
// milliseconds.
//
// A seed generates a [Plan]: the cluster's settings, the client operations and the faults. Each
// kind of fault is enabled in a quarter of the plans, so that plans differ in their mix of faults
// and not only in order. A failing plan is shrunk, and reported with a command that reproduces it.
//
// The state, and in the cluster tier the log (cluster/internal/wal, with 8 KiB segments), are
// stored on vfs.NewCrashableMem. Votes keep a synced and an unsynced image. A crashed node's
// goroutines cannot be killed, so they keep running, cut off from the network before their disk is
// captured.
//
// Half of a core seed's time goes to applying entries on three replicas and in the replay. Opening
// Pebble, flushing, and emptying its pools between plans take a tenth each. Smaller plans would be
// faster but find less.
package simulation
