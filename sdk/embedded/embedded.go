// Package embedded runs a Fanfold node inside a Go application, with no server beside it:
//
//	node, err := embedded.Open("data", embedded.Config{})
//	...
//	defer node.Close()
//	worker := sdk.NewWorker(node.Client(), sdk.WorkerConfig{})
//
// The node opens no port unless asked, never exits the process, and leaves signals and the Go
// runtime's settings alone. `fanfold server --id n1` can open the same directory later, and more
// nodes can then join it.
//
// With [Config.Connect], the same program uses a cluster instead, and can run as several replicas.
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// Config configures a [Node]. The zero value of each field selects its default.
type Config struct {
	// Connect makes Open use the cluster at Client.Addresses, instead of running a node. Listen,
	// Insecure, MemoryBytes, WebhookAllow and FinishUpgrade are then ignored, with a warning. To let
	// the environment choose:
	//
	//	_, connect := os.LookupEnv("FANFOLD_ADDR")
	//	node, err := embedded.Open("data", embedded.Config{Connect: connect, Client: sdk.FromEnv()})
	Connect bool
	// Logger receives the log of the node, and by default that of its client and workers. Default:
	// slog.Default, for warnings and errors only.
	Logger *slog.Logger
	// Listen is a host:port on which the node serves its API, without TLS, to the command line,
	// other processes and incoming webhooks. Beyond loopback, callers need a token from
	// [sdk.Client.CreateToken], except for signed webhooks, approval links and probes. Default: no port.
	Listen string
	// Insecure gives everyone who can reach Listen full access, for as long as the node has no tokens.
	Insecure bool
	// Client configures the node's client. With Connect, it is a client like any other. Otherwise its
	// addresses and transport are ignored, and it has the role and scope of its token, or full access
	// if it has none, even if the node has tokens.
	Client sdk.ClientConfig
	// MemoryBytes is the memory to which the node sizes its caches and queues, at least 128 MiB.
	// Default: as for a server without a memory limit.
	MemoryBytes int64
	// WebhookAllow lists the private networks to which webhooks may be delivered. Default: none.
	WebhookAllow []netip.Prefix
	// FinishUpgrade enables this release's features in a directory that an older one has created.
	// That release can then no longer open it. Without it, Open fails for a directory that was
	// never upgraded to release 0.9.
	FinishUpgrade bool
}

// Node is a single-node cluster in this process or, with [Config.Connect], a connection to a
// cluster. Its methods are safe for concurrent use.
type Node struct {
	node      *cluster.Node // nil with Config.Connect, as is network
	client    *sdk.Client
	dashboard http.Handler
	links     http.Handler
	network   *network
	// ownerSecret admits client without a token. It exists only in memory, and the proxies never
	// send it.
	ownerSecret string

	life context.Context // ends when the node has failed, or is to stop
	end  context.CancelCauseFunc
	// halted is closed after a fatal error. The node then never stops; see halt.
	halted chan struct{}
	close  func() error

	mu       sync.Mutex      // orders the start of a worker and the end of working
	working  context.Context // ends when the workers are to stop
	stopWork context.CancelCauseFunc
	workers  sync.WaitGroup
}

// Open starts a node that keeps its data in dir, and returns when it is ready. It creates the
// directory if necessary. Only one process can have a directory open.
//
// Tasks that were running when the previous process died are requeued at once.
//
// With [Config.Connect], Open checks the configuration and returns at once, even if the cluster is
// down. It leaves dir alone, and logs a warning if that holds a node.
func Open(dir string, cfg Config) (*Node, error) {
	cfg.Logger = cmp.Or(cfg.Logger, private.StaticOf[sdk.Client]().DefaultLogger())
	n := &Node{halted: make(chan struct{})}
	n.life, n.end = context.WithCancelCause(context.Background())
	n.working, n.stopWork = context.WithCancelCause(n.life)
	n.close = sync.OnceValue(n.shutDown)
	start := n.start
	if cfg.Connect {
		start = n.connect
	}
	if err := n.unlessHalted(func() error { return start(dir, cfg) }); err != nil {
		n.end(err)
		return nil, fmt.Errorf("embedded: %w", err)
	}
	return n, nil
}

// serve creates the handlers, whose requests go through visitors, and ties the client and its
// workers to the node's life.
func (n *Node) serve(visitors http.RoundTripper, workerLabels map[string]string, logger *slog.Logger) {
	n.dashboard = withFinalSlash(newProxy(visitors, logger, dashboardTarget))
	n.links = newProxy(visitors, logger, linkTarget)
	private.Of(n.client).Supervise(n.supervise, workerLabels)
	context.AfterFunc(n.life, n.disconnect)
}

func (n *Node) isEmbedded() bool { return n.node != nil }

// Client returns the node's client, which [Node.Close] closes.
func (n *Node) Client() *sdk.Client { return n.client }

// Dashboard returns the dashboard, which works under any prefix:
//
//	mux.Handle("/fanfold/", requireAdmin(node.Dashboard()))
//
// Any visitor can read and change every job, unless the cluster has tokens. Visitors never get
// the token or the certificate of [Config.Client], so nodes with TLS need --any-client.
//
// After the segment answer, or ui/assets, it serves only approval links and static files. If your
// prefix contains those segments, remove it with [http.StripPrefix]; it cannot end with them.
func (n *Node) Dashboard() http.Handler { return n.dashboard }

// ApprovalLinks returns a handler that serves the pages of approval links and nothing else, so it
// needs no login. Mount it at answer/ below the URL in [sdk.Link.At]:
//
//	mux.Handle("/fanfold/answer/", node.ApprovalLinks()) // At: "https://example.org/fanfold"
func (n *Node) ApprovalLinks() http.Handler { return n.links }

// Backup writes a consistent backup for `fanfold restore`, while jobs keep running. It is not
// encrypted. With [Config.Connect], it writes nothing, and the error matches
// [errors.ErrUnsupported].
func (n *Node) Backup(w io.Writer) error {
	if err := n.Err(); err != nil {
		return err
	}
	if !n.isEmbedded() {
		return fmt.Errorf("embedded: %w: with Config.Connect, use `fanfold backup`", errors.ErrUnsupported)
	}
	status := n.node.Status()
	file, err := backup.NewWriter(w, backup.Header{Cluster: status.ClusterID, Node: nodeID, Index: status.AppliedIndex, Taken: time.Now().UTC()}, nil)
	if err != nil {
		return err
	}
	if _, err := n.node.Machine().WriteBackup(file); err != nil {
		return err
	}
	return file.Close()
}

// Err returns nil while the node is running, and [sdk.ErrClosed] after Close. Any other error, such
// as a failed write to the disk, has stopped the node, its client and its workers until the process
// restarts. Use it in a health check.
//
// With [Config.Connect], it is nil until Close: restarting the application would not end an outage
// of the cluster.
func (n *Node) Err() error { return context.Cause(n.life) }

// Close shuts down the workers of the node's client as [sdk.Worker.Run] describes, waits for them to
// report their results, and then stops the node or disconnects from the cluster. It may be called
// more than once.
func (n *Node) Close() error { return n.close() }

func (n *Node) shutDown() error {
	n.mu.Lock()
	n.stopWork(sdk.ErrClosed)
	n.mu.Unlock()
	n.workers.Wait()
	n.end(sdk.ErrClosed)
	n.disconnect()
	if !n.isEmbedded() {
		return nil
	}
	err := n.unlessHalted(n.node.Close)
	return cmp.Or(n.failure(), err)
}

func (n *Node) disconnect() {
	_ = n.client.Close()
	if n.isEmbedded() {
		n.network.close()
	}
}

// failure is Err, except that a closed node has not failed.
func (n *Node) failure() error {
	if err := n.Err(); !errors.Is(err, sdk.ErrClosed) {
		return err
	}
	return nil
}

// supervise runs a worker of the node's client by calling run.
func (n *Node) supervise(ctx context.Context, worker *sdk.Worker, run func(context.Context) error) error {
	n.mu.Lock()
	if n.working.Err() != nil {
		n.mu.Unlock()
		return n.failure()
	}
	n.workers.Add(1)
	n.mu.Unlock()
	defer n.workers.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.working, cancel)()
	// A handler that outlasts Run keeps its lease only for as long as there is a node.
	if n.isEmbedded() {
		context.AfterFunc(n.life, func() { private.Of(worker).Abandon() })
	}
	err := run(ctx)
	return cmp.Or(n.failure(), err)
}

// halt takes the place of exiting after a fatal error. It never returns: its callers cannot continue
// safely, and some would panic. The directory stays locked, because a write may still be in flight.
func (n *Node) halt(err *cluster.ExitError) {
	n.end(fmt.Errorf("the node has stopped: %w", err))
	close(n.halted)
	select {}
}

// unlessHalted calls f, but does not wait for it beyond a fatal error.
func (n *Node) unlessHalted(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-n.halted:
		return n.Err()
	}
}
