package runcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
)

// devFlags are the flags of `fanfold dev`.
type devFlags struct {
	nodes, workers, rounds int
	api, raft              string
	data, kill, log        string
	demo, keep, open       bool
	chaos, sample          bool
	insecure               bool
	browserHosts           []string
	seed                   uint64
	ttl                    time.Duration
}

func devCmd(a *cli.App) *cobra.Command {
	var f devFlags
	cmd := &cobra.Command{
		Use:   "dev [--nodes 1|3] [--api ADDR] [--raft ADDR] [--sample | --chaos | --demo [PATH]]",
		Short: "Run a local development cluster, or the demo",
		Long: `Runs a local cluster until Ctrl-C, and prints its addresses. A single node runs in this process;
three or five run as separate processes. Data goes to a temporary directory that is removed on
exit, unless you pass --data or --keep. --api and --raft set the first node's listen addresses,
and the others take every second port after --api. --address and FANFOLD_ADDR affect only clients.

With --sample, also runs the workers and traffic of a small shop, with five incidents to find in
the dashboard.

With --chaos, kills, freezes and partitions the nodes on a seeded schedule while your own workers
and clients run. The nodes listen on consecutive ports from --api: 7400, 7402 and 7404 by default.
On Ctrl-C it reports the faults, the failover times, the tasks that ran more than once, and
whether every acknowledged job is still there. A lost job exits with 1.

With --demo, runs a word count and an inverted index over the text files under PATH (default:
the Go source tree), kills a process partway through, and compares the results with those of
independent programs. Any difference exits with 1.`,
		Example: cli.Examples(
			"fanfold dev --open",
			"fanfold dev --sample --open",
			"fanfold dev --nodes 3 --data cluster",
			"fanfold dev --nodes 3 --chaos --seed 42",
			"fanfold dev --nodes 3 --demo ./docs",
		),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && !f.demo {
				return exit.Usagef("a path argument requires --demo")
			}
			return cli.Args(cobra.MaximumNArgs(1))(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.nodes != 1 && f.nodes != 3 && f.nodes != 5 {
				return exit.Usagef("invalid --nodes %d: use 1, 3 or 5", f.nodes)
			}
			if err := f.checkAddresses(); err != nil {
				return err
			}
			if err := f.checkChaos(); err != nil {
				return err
			}
			if f.sample && (f.demo || f.chaos || f.data != "") {
				return exit.Usagef("--sample needs a temporary cluster of its own: omit --data, --chaos and --demo")
			}
			if cmd.Flags().Changed("browser-hosts") && (f.demo || f.chaos) {
				return exit.Usagef("--browser-hosts cannot be used with --chaos or --demo")
			}
			if f.seed == 0 {
				f.seed = rand.Uint64()
			}
			dir, cleanUp, err := f.directory(func(dir string) { forgetCluster(a, dir) })
			if err != nil {
				return err
			}
			restoreStore := func() error { return nil }
			if f.sample {
				if restoreStore, err = useTemporaryStore(dir); err != nil {
					return err
				}
			}
			switch {
			case f.demo:
				err = devDemo(cmd.Context(), a, f, dir, args)
			case f.chaos:
				err = devChaos(cmd.Context(), a, f, dir)
			case f.nodes == 1:
				err = devEmbedded(cmd.Context(), a, f, dir)
			default:
				err = devCluster(cmd.Context(), a, f, dir)
			}
			// In this order: the user's own workers may hold files in the usual store.
			return errors.Join(err, restoreStore(), cleanUp(err))
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&f.nodes, "nodes", 1, "number of nodes: 1, 3 or 5")
	flags.StringVar(&f.api, "api", "",
		"API listen address of the first node (default: "+cluster.DefaultAPIAddress+", or a free port if that is in use)")
	flags.StringVar(&f.raft, "raft", "", "Raft listen address of the first node (default: a free port)")
	flags.StringVar(&f.data, "data", "", "data directory (default: a temporary directory)")
	flags.StringSliceVar(&f.browserHosts, "browser-hosts", []string{"localhost"},
		"host names under which browsers may use a loopback address, besides this machine's (not with --chaos or --demo)")
	flags.BoolVar(&f.insecure, "insecure", false, "allow --api and --raft beyond loopback, where anyone has full access")
	flags.BoolVar(&f.open, "open", false, "open the dashboard in a browser")
	flags.BoolVar(&f.keep, "keep", false, "keep the temporary data directory on exit")
	flags.StringVar(&f.log, "log", "warn", "log level of the in-process node (single node, without --demo)")
	flags.BoolVar(&f.sample, "sample", false, "fill the dashboard with a sample workload")
	flags.BoolVar(&f.chaos, "chaos", false, "inject node and network faults, and report on exit")
	flags.BoolVar(&f.demo, "demo", false, "run the demo on the directory PATH, then exit")
	flags.IntVar(&f.workers, "workers", 3, "demo: number of worker processes")
	flags.StringVar(&f.kill, "kill", "leader",
		"demo: process to kill: leader, follower, worker, freeze (suspend a worker past its lease), random or none")
	flags.IntVar(&f.rounds, "rounds", 1, "demo: number of times to run the jobs")
	userinput.CountVar(flags, &f.seed, "seed", 0, "omit the flag for a random seed",
		"random seed of --chaos and --demo (default: random, and printed)")
	userinput.PositiveDurationVar(flags, &f.ttl, "lease-ttl", 2*time.Second, "omit the flag for the default of 2s",
		"demo: how long a worker's leases last without a heartbeat")
	cmd.AddCommand(devWorkerCmd(a))
	return cmd
}

// directory returns the data directory, and a function to call on exit. That function removes a
// temporary directory, unless --keep is set or the command failed.
func (f devFlags) directory(beforeRemoval func(dir string)) (dir string, cleanUp func(error) error, err error) {
	keep := func(error) error { return nil }
	if f.data != "" {
		if dir, err = filepath.Abs(f.data); err != nil {
			return "", nil, err
		}
		return dir, keep, os.MkdirAll(dir, 0o755)
	}
	if dir, err = os.MkdirTemp("", "fanfold-dev-"); err != nil {
		return "", nil, err
	}
	return dir, func(failed error) error {
		if f.keep || (failed != nil && !errors.Is(failed, context.Canceled)) {
			return nil
		}
		beforeRemoval(dir)
		return os.RemoveAll(dir)
	}, nil
}

// checkAddresses validates --api and --raft.
func (f devFlags) checkAddresses() error {
	for flag, address := range map[string]string{"--api": f.api, "--raft": f.raft} {
		if address == "" {
			continue
		}
		if f.demo {
			return exit.Usagef("%s cannot be used with --demo, which picks free ports", flag)
		}
		if _, port, err := net.SplitHostPort(address); err != nil || port == "" || port == "0" {
			return exit.Usagef("invalid %s %q: expected host:port, such as 127.0.0.1:7400", flag, address)
		}
		// The nodes check this too, but their advice is for `fanfold server`.
		if at, err := net.ResolveTCPAddr("tcp", address); err == nil && !at.IP.IsLoopback() && !f.insecure {
			return exit.Usagef("%s %s would give everyone on the network full access: use 127.0.0.1, add --insecure, "+
				"or run `fanfold server` with --secret-file", flag, address)
		}
	}
	return nil
}

// loopback lists the networks that a development cluster may deliver webhooks to.
var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}

// devEmbedded runs one node in this process.
func devEmbedded(ctx context.Context, a *cli.App, f devFlags, dir string) error {
	if localcluster.Several(dir) {
		return exit.With(exit.Conflict, "start it with its original --nodes 3 or 5, or choose another --data directory",
			fmt.Errorf("%s contains the data of a multi-node cluster", dir))
	}
	ports, err := child.Ports(1)
	if err != nil {
		return err
	}
	if child.Free(cluster.DefaultAPIAddress) {
		ports[0] = cluster.DefaultAPIAddress
	}
	api, raft := cmp.Or(f.api, ports[0]), cmp.Or(f.raft, anyPort)
	logger, err := cli.NewLogger(a.Err, f.log)
	if err != nil {
		return err
	}
	config := cluster.Config{
		NodeID: "n1", DataDir: dir, APIAddress: api, RaftAddress: raft, Logger: logger,
		Version: a.Version, WebhookAllow: loopback, BrowserHosts: f.browserHosts, Insecure: f.insecure,
	}
	stopSample := func() {}
	defer func() { stopSample() }()
	return runNode(ctx, config, func() {
		fmt.Fprintf(a.Out, "One node is running in this process.\n  API   %s\n  data  %s\n", api, dir)
		stopSample = startSample(ctx, a, f, []string{api})
		printNextSteps(a, []string{api}, f)
	})
}

// devCluster runs several nodes as processes.
func devCluster(ctx context.Context, a *cli.App, f devFlags, dir string) error {
	c, err := localcluster.Lasting(dir, f.nodes, cluster.DefaultAPIAddress, f.api, f.raft)
	if err != nil {
		return err
	}
	for _, network := range loopback {
		c.Args = append(c.Args, "--webhook-allow", network.String())
	}
	c.Args = append(c.Args, "--browser-hosts="+strings.Join(f.browserHosts, ","))
	if f.insecure {
		c.Args = append(c.Args, "--insecure")
	}
	stop := func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		return c.StopAll(ctx)
	}
	ready, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.StartAll(ready); err != nil {
		return errors.Join(err, stop())
	}
	fmt.Fprintf(a.Out, "%d nodes are running as separate processes; their data and logs are in %s\n", f.nodes, dir)
	for _, node := range c.Nodes {
		fmt.Fprintf(a.Out, "  %s  pid %-7d API %s  Raft %s\n", node.ID, node.Process.PID(), node.API, node.Raft)
	}
	noteUnfinishedUpgrade(ready, a, c.Remote())
	defer startSample(ctx, a, f, c.Addresses())()
	printNextSteps(a, c.Addresses(), f)
	ticker := time.NewTicker(500 * time.Millisecond)
	defer ticker.Stop()
	seen := make(map[string]bool)
	for {
		select {
		case <-ctx.Done():
			return stop()
		case <-ticker.C:
		}
		for _, node := range c.Nodes { // users kill nodes to try failover: report it and keep running
			if !node.Process.Running() && !seen[node.ID] {
				seen[node.ID] = true
				fmt.Fprintf(a.Err, "node %s exited; restart it with: %s\n", node.ID, strings.Join(c.Command(node), " "))
			}
		}
	}
}

// noteUnfinishedUpgrade tells the user if the data is too old to run jobs, which the nodes say only
// in their log files. Only the leader knows that, and it stores nothing for an empty submission.
func noteUnfinishedUpgrade(ctx context.Context, a *cli.App, client *apiclient.Client) {
	_, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.SubmitJobs, new(apiv1.SubmitJobsRequest))
	if code, _ := exit.Of(err); code == exit.Conflict {
		a.Note("warning: %v", err)
	}
}

// printNextSteps prints the dashboard's URL and commands to try. These name all nodes, because users
// kill some to see a failover.
func printNextSteps(a *cli.App, addresses []string, f devFlags) {
	if f.data == "" {
		fmt.Fprintln(a.Out, "The data is temporary: jobs, schedules and limits are gone after a restart. --data DIR keeps them.")
	}
	prefix := ""
	if all := strings.Join(addresses, ","); all != cli.DefaultAddress {
		prefix = "FANFOLD_ADDR=" + all + " "
	}
	page := "http://" + addresses[0] + "/"
	fmt.Fprintf(a.Out, "Dashboard: %s\n", page)
	if f.open {
		openBrowser(a, page)
	}
	fmt.Fprintf(a.Out, "Try in another terminal:\n  %s%s cluster status\n", prefix, commandName())
	if _, err := os.Stat("docs/examples/order"); err == nil {
		fmt.Fprintf(a.Out, "  %sgo run ./docs/examples/order\n", prefix)
	}
	fmt.Fprintln(a.Out, "Press Ctrl-C to stop.")
}

// commandName returns the command with which the user started this binary.
func commandName() string {
	if path, err := os.Executable(); err == nil && strings.Contains(path, "go-build") {
		return "go run ./cmd/fanfold"
	}
	return os.Args[0]
}

// openBrowser opens a URL in the user's browser. A failure is only noted, because the caller has
// printed the URL.
func openBrowser(a *cli.App, address string) {
	program := map[string][]string{"darwin": {"open"}, "windows": {"rundll32", "url.dll,FileProtocolHandler"}}[runtime.GOOS]
	if program == nil {
		program = []string{"xdg-open"}
	}
	cmd := exec.Command(program[0], append(program[1:], address)...)
	if err := cmd.Start(); err != nil {
		fmt.Fprintf(a.Err, "note: cannot open a browser: %v\n", err)
		return
	}
	go func() { _ = cmd.Wait() }() // the program reports its own errors
}

// forgetTimeout limits how long the shutdown of a temporary cluster waits for the data store.
const forgetTimeout = 10 * time.Second

// forgetCluster tells the data store that the cluster in dir is about to be deleted. Its job files
// would otherwise stay forever, because no other cluster may release them.
func forgetCluster(a *cli.App, dir string) {
	ctx, cancel := context.WithTimeout(context.Background(), forgetTimeout)
	defer cancel()
	for _, node := range []string{".", "n1"} { // a single node, or the first of several
		var identity struct{ Cluster string }
		doc, err := os.ReadFile(filepath.Join(dir, node, "node.json"))
		if err != nil || json.Unmarshal(doc, &identity) != nil {
			continue
		}
		if err := data.Forget(ctx, identity.Cluster); err != nil {
			fmt.Fprintf(a.Err, "could not remove this cluster's job files from the data store: %v\n", err)
		}
	}
}
