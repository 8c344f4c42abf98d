package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appchaos"
	"github.com/fanfold/fanfold/jepsen-lite/internal/logarchive"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/workload"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
	"github.com/fanfold/fanfold/sdk"
)

// wholeLog makes a node keep its log from the first entry on, so that it can be replayed.
const wholeLog = 1 << 40

// segmentBytes is small so that a run crosses many WAL segment boundaries, where bugs are likely.
const segmentBytes = 1 << 20

// walOpener returns a function that opens a write-ahead log on the given file system.
type walOpener = func(vfs.FS) func(dir string) (cluster.LogStores, error)

// withArchive wraps open so that compacted entries are saved in the given directory, unless that is
// "".
func withArchive(kept string, open func(string) (cluster.LogStores, error)) func(string) (cluster.LogStores, error) {
	if kept == "" {
		return open
	}
	return logarchive.Logs(kept, open)
}

// nodeCommand runs a node that dials its peers through the fault-injecting proxies.
func nodeCommand() *cobra.Command {
	c := cluster.Config{Version: "chaos", TrailingLogs: wholeLog}
	var peers []string
	var doors, kept, vitals, logStore, acks, aimDir string
	var repeat bool
	var installFaults func(context.Context, *cluster.Config, walOpener) error
	cmd := &cobra.Command{
		Use: "node", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := child.WithParent(cmd.Context())
			defer cancel()
			routes, err := netem.ParseDoors(doors)
			if err != nil {
				return err
			}
			for _, p := range peers {
				id, addresses, _ := strings.Cut(p, "=")
				raft, api, ok := strings.Cut(addresses, "/")
				if !ok {
					return fmt.Errorf("peer %q is not of the form id=raft/api", p)
				}
				c.Peers = append(c.Peers, cluster.Peer{ID: id, RaftAddress: raft, APIAddress: api})
			}
			c.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
				return routes.DialContext(ctx, "tcp", address)
			}
			c.DialRaft = func(address string, timeout time.Duration) (net.Conn, error) {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				return routes.DialContext(ctx, "tcp", address)
			}
			c.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
			if vitals != "" {
				if err := writeVitals(ctx, vitals); err != nil {
					return err
				}
			}
			if acks != "" {
				if err := appchaos.ConfigureNode(&c, acks); err != nil {
					return err
				}
			}
			if repeat {
				appchaos.RepeatTasks(&c)
			}
			if aimDir != "" {
				injector := stepfault.NewInjector(stepfault.Dir(aimDir))
				c.DropLease = injector.DropLease
				c.Faults = injector
			}
			own := func(fs vfs.FS) func(string) (cluster.LogStores, error) {
				return withArchive(kept, cluster.WALLogsOn(fs, segmentBytes))
			}
			c.OpenLogs = own(vfs.Default)
			if logStore == "bolt" {
				c.OpenLogs, own = withArchive(kept, cluster.BoltLogs), nil
			}
			if err := installFaults(ctx, &c, own); err != nil {
				return err
			}
			node, err := cluster.Open(c)
			if err == nil {
				err = errors.Join(node.Run(ctx), node.Close())
			}
			if stopped, ok := errors.AsType[*cluster.ExitError](err); ok {
				return &Error{stopped.Code, err}
			}
			return err
		},
	}
	installFaults = addFaultFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&c.NodeID, "id", "", "node ID")
	f.StringVar(&c.DataDir, "data", "", "data directory")
	f.StringVar(&c.APIAddress, "api", "", "API listen address")
	f.StringVar(&c.RaftAddress, "raft", "", "Raft listen address")
	f.BoolVar(&c.Insecure, "insecure", false, "listen beyond loopback without TLS")
	f.StringSliceVar(&peers, "peers", nil, "the nodes, as id=raft/api")
	f.StringSliceVar(&c.Join, "join", nil, "API addresses of a cluster to join")
	f.StringSliceVar(&c.NonVoters, "non-voters", nil, "IDs of nodes that this one never promotes")
	f.StringVar(&doors, "doors", "", "proxies for the other nodes, as address=proxy,...")
	f.StringVar(&vitals, "vitals", "", "file that receives the process's resource use twice a second")
	f.StringVar(&acks, appchaos.AcksFlag, "", "file for the IDs of acknowledged jobs, in a sandbox")
	f.BoolVar(&repeat, appchaos.RepeatFlag, false, "run some tasks twice, in a sandbox")
	f.StringVar(&aimDir, stepfault.Flag, "", "directory that controls the faults aimed at tasks, in a sandbox")
	f.StringVar(&logStore, "log-store", "wal", "Raft log store of a new node")
	f.StringVar(&kept, "archive", "", "directory for truncated log entries")
	f.Uint64Var(&c.TrailingLogs, "trailing-logs", c.TrailingLogs, "log entries kept for lagging followers")
	f.Uint64Var(&c.SnapshotThreshold, "snapshot-threshold", 0, "log entries between flushes of the state")
	f.DurationVar(&c.SnapshotInterval, "snapshot-interval", 0, "how often the node checks whether a flush is due")
	f.DurationVar(&c.StallTimeout, "stall-timeout", 0, "how long a write may take before the disk counts as hung")
	f.StringVar(&c.Certificates, "tls", "", "directory of the node's certificates")
	f.Bool(child.ParentFlag, true, "exit when stdin is closed")
	return cmd
}

// workerCommand runs a worker for the tasks of one workload.
func workerCommand() *cobra.Command {
	c := sdk.WorkerConfig{Queues: map[string]int{"default": 4}, LeaseTTL: 3 * time.Second}
	var name, doors, dir, tls, token string
	var addresses []string
	cmd := &cobra.Command{
		Use: "worker", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := child.WithParent(cmd.Context())
			defer cancel()
			routes, err := netem.ParseDoors(doors)
			if err != nil {
				return err
			}
			work, err := workload.Find(name)
			if err != nil {
				return err
			}
			logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
			client, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Dialer: routes.DialContext, Logger: logger, Certificates: tls, Token: token})
			if err != nil {
				return err
			}
			defer client.Close()
			c.Logger = logger
			if work.Worker != nil {
				work.Worker(&c)
			}
			w := sdk.NewWorker(client, c)
			w.Register(work.Units(dir)...)
			return w.Run(ctx)
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.Name, "name", "", "worker name")
	f.StringVar(&name, "workload", "", "workload whose tasks to run")
	f.StringVar(&dir, "dir", "", "directory of the run")
	f.StringVar(&tls, "tls", "", "directory of the worker's certificates")
	f.StringVar(&token, "token", "", "API token")
	f.StringSliceVar(&addresses, "addresses", nil, "API addresses of the nodes")
	f.StringVar(&doors, "doors", "", "proxies for the nodes, as address=proxy,...")
	f.Bool(child.ParentFlag, true, "exit when stdin is closed")
	return cmd
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
