package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/remote"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/typed"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

func (a *app) server() *cobra.Command {
	config := cluster.Config{Version: buildVersion()}
	var peers []string
	var join, level, logStore string
	var withParent bool
	var allow, own []string
	var signIn signInFlags
	cmd := &cobra.Command{
		Use:   "server --id ID --data DIR [--api ADDR] [--raft ADDR] [--peers ID=RAFT/API,... | --join API,...]",
		Short: "Run one node of a cluster",
		Long: `Runs one node until SIGTERM or SIGINT. With --peers, the nodes named (this one among them) found a cluster
together: give all of them the same list. With --join, the node asks a running cluster to take it in. With neither, it
founds a cluster of its own. All three matter at the first start only: later the data directory knows.

What flags say can be in a file, too (--config), and in variables; fanfold config print shows what holds.`,
		Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := serverSettings(cmd.Flags(), own); err != nil {
				return err
			}
			if err := required(cmd, "id", "data"); err != nil {
				return err
			}
			founders, err := parsePeers(peers)
			if err != nil {
				return err
			}
			config.Peers = founders
			if config.StateCheckInterval == 0 {
				config.StateCheckInterval = -1
			}
			for _, address := range remote.Addresses(join) {
				config.Join = append(config.Join, strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(address, "http://"), "https://"), "/"))
			}
			if config.OpenLogs, err = cluster.LogsIn(logStore); err != nil {
				return exit.Usagef("--log-store %q: wal or bolt", logStore)
			}
			for _, text := range allow {
				network, err := netip.ParsePrefix(text)
				if err != nil {
					return exit.Usagef("--webhook-allow %q: give a network, as 10.1.0.0/16", text)
				}
				config.WebhookAllow = append(config.WebhookAllow, network)
			}
			logger, err := newLogger(a.err, level)
			if err != nil {
				return err
			}
			if config.People, err = signIn.people(); err != nil {
				return err
			}
			config.Logger, config.Token = logger, os.Getenv(tokenVariable)
			largePages()
			tuneGC()
			ctx := cmd.Context()
			if withParent {
				var cancel context.CancelFunc
				ctx, cancel = child.WithParent(ctx)
				defer cancel()
			}
			return runNode(ctx, config, nil)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&config.NodeID, "id", "", "name of the node, for ever (required)")
	flags.StringVar(&config.DataDir, "data", "", "data directory (required)")
	flags.StringVar(&config.APIAddress, "api", cluster.DefaultAPIAddress, "where to serve the API")
	flags.StringVar(&config.RaftAddress, "raft", cluster.DefaultRaftAddress, "where to talk to the other nodes")
	flags.StringVar(&config.APIAdvertise, "api-advertise", "", "where others reach the API (default: --api)")
	flags.StringVar(&config.RaftAdvertise, "raft-advertise", "", "where others reach --raft (default: --raft)")
	flags.StringSliceVar(&peers, "peers", nil, "the nodes that found a cluster together, as id=raft/api")
	flags.StringVar(&join, "join", "", "API addresses of a cluster to join")
	typed.CountVar(flags, &config.TrailingLogs, "trailing-logs", 0, "leave it out for 20480", "log entries kept for followers that lag (default 20480)")
	typed.CountVar(flags, &config.SnapshotThreshold, "snapshot-threshold", 0, "leave it out for 8192", "log entries between two flushes of the state (default 8192)")
	typed.SpanVar(flags, &config.StateCheckInterval, "state-check-interval", cluster.DefaultStateCheckInterval, "pause between comparisons of the nodes' state hashes; 0 disables them")
	flags.StringVar(&logStore, "log-store", "wal", "where a new node keeps its log: wal (files of its own), or bolt; one that has a log goes on with it")
	typed.CountVar(flags, &config.CacheBytes, "cache", 0, "leave it out for the size that the store chooses", "bytes of block cache (default: chosen by the store)")
	flags.StringSliceVar(&allow, "webhook-allow", nil, "networks that webhooks may be delivered to although they are not public")
	flags.StringVar(&config.Certificates, "tls", "", "folder of this node's certificates, as fanfold tls init makes them: both ports speak TLS")
	flags.BoolVar(&config.AnyClient, "any-client", false, "with --tls: let clients in that show no certificate")
	flags.BoolVar(&config.IgnoreTokens, "ignore-tokens", false, "ask nobody for a token, to make a new one when all of admins are lost")
	signIn.flags(flags)
	flags.BoolVar(&config.NoAudit, "no-audit", false, "keep no list of what people change; give it to all nodes")
	flags.BoolVar(&config.NoGivingWay, "no-giving-way", false, "do not slow a namespace that floods the cluster down for the sake of others; give it to all nodes")
	flags.StringVar(&level, "log", "info", "log level: debug, info, warn, error")
	flags.BoolVar(&withParent, child.ParentFlag, false, "stop when standard input ends")
	_ = flags.MarkHidden(child.ParentFlag)
	flags.String(configFlag, "", "file with these settings, a line for each, as id: n1; FANFOLD_CONFIG names it, too, and FANFOLD_CONFIG_ID is --id, and so on")
	own = settingNames(flags)
	return cmd
}

// runNode runs a node in this process until ctx ends. opened, if not nil, is called when the
// addresses and the data directory are the node's.
func runNode(ctx context.Context, config cluster.Config, opened func()) error {
	config.OpenFiles, _ = openFilesLimit()
	node, err := cluster.Open(config)
	if err != nil {
		return nodeError(err)
	}
	if opened != nil {
		opened()
	}
	told, cancel := context.WithCancel(ctx)
	defer cancel()
	go supervised(told, func() { node.Status() })
	return nodeError(errors.Join(node.Run(ctx), node.Close()))
}

// nodeError chooses the exit code of a node that could not start or go on.
func nodeError(err error) error {
	var stopped *cluster.ExitError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &stopped):
		return exit.With(exit.Code(stopped.Code), "", err)
	case errors.Is(err, cluster.ErrInUse):
		return exit.With(exit.Conflict, "stop the other process, or give this node a directory of its own by --data", err)
	case errors.Is(err, cluster.ErrMisfit):
		return exit.With(exit.Conflict, "", err) // it says what to do
	}
	return err
}

// newLogger writes lines for people and machines alike: key=value.
func newLogger(w io.Writer, level string) (*slog.Logger, error) {
	var at slog.Level
	if err := at.UnmarshalText([]byte(strings.ToUpper(level))); err != nil {
		return nil, exit.Usagef("--log %q: use debug, info, warn or error", level)
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: at})), nil
}

func buildVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return fmt.Sprint(info.Main.Version)
	}
	return "unknown"
}
