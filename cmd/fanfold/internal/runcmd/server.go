package runcmd

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/proctuning"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

func serverCmd(a *cli.App) *cobra.Command {
	config := cluster.Config{Version: a.Version}
	var peers, hosts []string
	var join, level, logStore, memory string
	var withParent bool
	var allow, names []string
	var signIn signInFlags
	cmd := &cobra.Command{
		Use:   "server (--hosts HOST,... --secret-file FILE | --id ID --data DIR [--peers ID=RAFT/API,... | --join API,...])",
		Short: "Run a cluster node",
		Long: "Runs a node until SIGTERM or SIGINT. For a production cluster, run the same command on each\n" +
			"machine, with --hosts and the file from `fanfold secret create`. The nodes listen on ports 7400\n" +
			"and 7401, wait for each other, use TLS, and admit only callers with a token or the secret.\n\n" +
			"To choose IDs and ports yourself, use --peers: the listed nodes, including this one,\n" +
			"bootstrap a cluster together; give all of them the same list. With --join, the node joins a\n" +
			"running cluster. With neither, it bootstraps a single-node cluster. After the first start,\n" +
			"membership is read from the data directory. A node that never had peers does not serve while an\n" +
			"address in these flags answers as another cluster. Beyond loopback, a node needs --secret-file,\n" +
			"--tls or --insecure.\n\n" +
			"Every flag can also be set in a file (--config) or an environment variable. `fanfold config\n" +
			"print` shows the effective configuration.",
		Example: cli.Examples(
			"fanfold server --hosts a,b,c --secret-file /etc/fanfold/secret",
			"fanfold server --id n1 --data /var/lib/fanfold",
			`fanfold server --id n4 --data /var/lib/fanfold --api 10.0.0.4:7400 --raft 10.0.0.4:7401 \`,
			"  --tls certs/n4 --join 10.0.0.1:7400",
		),
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := resolveSettings(cmd.Flags(), names)
			if err != nil {
				return err
			}
			if len(hosts) > 0 {
				err = applyHosts(cmd.Context(), a, &config, hosts, cmd.Flags().Changed)
			} else if err = cli.Required(cmd, "id", "data"); err == nil {
				config.Peers, err = cli.ParsePeers(peers)
			}
			if err != nil {
				return err
			}
			config.StateCheckInterval = cmp.Or(config.StateCheckInterval, -1)
			for _, address := range apiclient.Addresses(join) {
				config.Join = append(config.Join,
					strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(address, "http://"), "https://"), "/"))
			}
			if config.OpenLogs, err = cluster.LogsIn(logStore); err != nil {
				return exit.Usagef("invalid --log-store %q: use wal or bolt", logStore)
			}
			for _, text := range allow {
				network, err := netip.ParsePrefix(text)
				if err != nil {
					return exit.Usagef("invalid --webhook-allow %q: expected a network, such as 10.1.0.0/16", text)
				}
				config.WebhookAllow = append(config.WebhookAllow, network)
			}
			logger, err := cli.NewLogger(a.Err, level)
			if err != nil {
				return err
			}
			warnIfRenamed(logger, config.NodeID, hosts)
			proctuning.SurviveHangups(func(message string) { logger.Info(message) })
			if config.People, err = signIn.config(); err != nil {
				return err
			}
			logRules(logger, config.People)
			config.Logger, config.Token = logger, os.Getenv(cli.TokenVariable)
			if config.MemoryBytes, err = proctuning.MemoryLimit(memory); err != nil {
				return err
			}
			proctuning.TuneMemory(config.MemoryBytes, logger)
			config.Ballast = !withParent // the clusters of dev, the demo and benchmarks are temporary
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
	flags.StringVar(&config.NodeID, "id", "", "permanent ID of this node (required without --hosts)")
	flags.StringVar(&config.DataDir, "data", "",
		"data directory (required without --hosts, which uses "+defaultDataDir+")")
	flags.StringSliceVar(&hosts, cli.HostsFlag, nil,
		"host names of all nodes, the same on each; the node then listens on all interfaces")
	flags.StringVar(&config.SecretFile, cli.SecretFlag, "",
		"file with the cluster's secret (see fanfold secret create); enables TLS and authentication")
	flags.StringVar(&config.APIAddress, "api", cluster.DefaultAPIAddress, "API listen address")
	flags.StringVar(&config.RaftAddress, "raft", cluster.DefaultRaftAddress,
		"Raft listen address, for traffic between nodes")
	flags.StringVar(&config.APIAdvertise, "api-advertise", "",
		"API address to advertise to clients and nodes; a TCP proxy needs another port than --api (default: --api)")
	flags.StringVar(&config.RaftAdvertise, "raft-advertise", "",
		"Raft address to advertise to other nodes (default: --raft)")
	flags.StringSliceVar(&peers, "peers", nil,
		"initial members of a new cluster, as ID=RAFT/API, or '' for a single node")
	flags.BoolVar(&config.WaitForPeers, "wait-for-peers", true,
		"bootstrap only when every node in --peers responds and has no data")
	_ = flags.MarkHidden("wait-for-peers") // units and files for release 0.9 have it
	flags.StringVar(&join, "join", "", "API addresses of an existing cluster to join")
	userinput.CountVar(flags, &config.TrailingLogs, "trailing-logs", 0, "omit the flag for the default of 20480",
		"number of log entries to keep for lagging followers (default 20480)")
	userinput.CountVar(flags, &config.SnapshotThreshold, "snapshot-threshold", 0,
		"omit the flag for the default of 8192", "number of log entries between state flushes (default 8192)")
	userinput.DurationVar(flags, &config.StateCheckInterval, "state-check-interval", cluster.DefaultStateCheckInterval,
		"pause between comparisons of the nodes' state hashes; 0 disables them")
	flags.StringVar(&logStore, "log-store", "wal",
		"Raft log store for a new node: wal or bolt; an existing node keeps its store")
	userinput.CountVar(flags, &config.CacheBytes, "cache", 0, "omit the flag to let the store choose",
		"block cache size in bytes (default: chosen by the store)")
	flags.StringVar(&memory, "memory", "", "memory to stay within, such as 512MiB, or none (default: the cgroup's limit)")
	flags.StringSliceVar(&allow, "webhook-allow", nil,
		"private networks that webhooks may be delivered to, in CIDR notation")
	flags.StringVar(&config.Certificates, "tls", "",
		"directory of this node's certificates (see fanfold tls init); enables mutual TLS on both ports")
	flags.BoolVar(&config.AnyClient, "any-client", false,
		"with --tls, accept clients that have a token but no certificate")
	flags.BoolVar(&config.Insecure, "insecure", false,
		"listen beyond loopback without --secret-file or --tls; tokens are still enforced, if there are any")
	flags.StringSliceVar(&config.BrowserHosts, "browser-hosts", nil,
		"on a loopback address, reject browsers that use a host name other than these, localhost and this "+
			"machine's (default: only while the node has neither TLS nor tokens)")
	flags.BoolVar(&config.IgnoreTokens, "ignore-tokens", false,
		"disable token authentication, to recover when all admin tokens are lost")
	signIn.add(flags)
	flags.BoolVar(&config.NoAudit, "no-audit", false, "disable the audit log (set on all nodes)")
	userinput.DurationVar(flags, &config.ProxyGrace, "proxy-grace", cluster.DefaultProxyGrace,
		"how long a proxied, relayed or polling worker may take to reconnect before its tasks run elsewhere")
	flags.BoolVar(&config.NoGivingWay, "no-giving-way", false,
		"disable throttling of namespaces that flood the cluster (set on all nodes)")
	flags.BoolVar(&config.StrictThrottling, "strict-throttling", false,
		"protect quiet namespaces' latency at any cost to a noisy one (set on all nodes)")
	flags.StringVar(&level, "log", "info", "log level: debug, info, warn or error")
	flags.BoolVar(&withParent, child.ParentFlag, false, "exit when stdin is closed")
	_ = flags.MarkHidden(child.ParentFlag)
	flags.String(configFlag, "", "YAML configuration file, keyed by flag name (or FANFOLD_CONFIG); variables such "+
		"as FANFOLD_CONFIG_ID set single flags")
	names = settingNames(flags)
	groupServerFlags(cmd)
	return cmd
}

func groupServerFlags(cmd *cobra.Command) {
	cli.GroupFlags(cmd, "Cluster", cli.HostsFlag, cli.SecretFlag)
	cli.GroupFlags(cmd, "Node", "id", "data", configFlag, "log")
	cli.GroupFlags(cmd, "Network", "api", "raft", "api-advertise", "raft-advertise", "proxy-grace")
	cli.GroupFlags(cmd, "First start", "peers", "join")
	cli.GroupFlags(cmd, "Security", "tls", "any-client", "insecure", "browser-hosts", "webhook-allow", "no-audit",
		"ignore-tokens")
	cli.GroupFlags(cmd, "Single sign-on with OpenID Connect", "oidc-issuer", "oidc-client", "oidc-secret-file",
		"oidc-url", "oidc-scopes", "oidc-user-claim", "oidc-groups-claim")
	cli.GroupFlags(cmd, "Single sign-on through a proxy", "people-proxy", "people-user-header",
		"people-groups-header")
	cli.GroupFlags(cmd, "Roles for single sign-on", "people-roles")
	cli.GroupFlags(cmd, "Memory and storage", "memory", "cache", "log-store", "snapshot-threshold",
		"trailing-logs", "state-check-interval")
	cli.GroupFlags(cmd, "Noisy neighbors", "strict-throttling", "no-giving-way")
}

// runNode runs a node in this process until ctx ends. opened, if not nil, is called once the node
// has bound its addresses and opened its data directory.
func runNode(ctx context.Context, config cluster.Config, opened func()) error {
	config.OpenFiles, _ = proctuning.OpenFilesLimit()
	node, err := cluster.Open(config)
	if err != nil {
		return cli.NodeError(err)
	}
	if opened != nil {
		opened()
	}
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	go proctuning.Supervise(running, func() { node.Status() })
	return cli.NodeError(errors.Join(node.Run(ctx), node.Close()))
}
