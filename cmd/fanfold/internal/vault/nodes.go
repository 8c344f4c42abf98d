package vault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/remote"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Source is the cluster that is copied. Both methods may be called at the same time.
type Source interface {
	// State calls keep with a snapshot, and again with another where that has broken off.
	State(ctx context.Context, keep func(backup.Header, io.Reader) error) error
	// Changes says where the cluster is, and if it is the one that is named, what follows an index; api.ErrLogCut when nobody has that any more.
	// kept tells the cluster that all until there can be restored.
	Changes(ctx context.Context, cluster string, after uint64, kept bool) (backup.Header, []backup.Change, error)
}

// How long a node may say nothing before the next one is asked.
const (
	changesSilence = 3 * time.Second
	stateSilence   = time.Minute
)

// Nodes is the Source of a cluster that answers.
type Nodes struct {
	Client *remote.Client
	Given  []string // the addresses by which this machine reaches them, which may be of another network than their own

	mu    sync.Mutex // guards order
	order []string   // whom to ask; nil: not known
}

// State implements Source.
func (n *Nodes) State(ctx context.Context, keep func(backup.Header, io.Reader) error) error {
	return n.ask(ctx, "/backup", stateSilence, keep)
}

// Changes implements Source.
func (n *Nodes) Changes(ctx context.Context, cluster string, after uint64, kept bool) (now backup.Header, all []backup.Change, err error) {
	path := fmt.Sprintf("/backup/changes?cluster=%s&after=%d", cluster, after)
	if kept {
		path += "&kept"
	}
	err = n.ask(ctx, path, changesSilence, func(h backup.Header, r io.Reader) (err error) {
		now = h
		all, err = backup.ReadChanges(r, after)
		return err
	})
	if errors.Is(err, remote.ErrGone) {
		err = api.ErrLogCut
	}
	return now, all, err
}

// ask tries one node after another. Who has answered is the first next time.
func (n *Nodes) ask(ctx context.Context, path string, silence time.Duration, take func(backup.Header, io.Reader) error) error {
	n.mu.Lock()
	order := n.order
	n.mu.Unlock()
	if order == nil {
		order = n.find(ctx)
	}
	var errs []error
	for i, address := range order {
		err := n.askOne(ctx, address, path, silence, take)
		if code, _ := exit.Of(err); err == nil || ctx.Err() != nil || errors.Is(err, errVault) || code == exit.Denied { // as by any other node
			n.remember(slices.Concat(order[i:], order[:i]))
			return err
		}
		errs = append(errs, err)
	}
	n.remember(nil)
	return exit.With(exit.Unavailable, "`fanfold cluster status` shows which nodes are reachable", errors.Join(errs...))
}

func (n *Nodes) remember(order []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.order = order
}

// find puts a follower that is up to date first, so that the leader has its hands free.
func (n *Nodes) find(ctx context.Context) (order []string) {
	var nodes []*apiv1.Node
	for _, address := range n.Given {
		asking, cancel := context.WithTimeout(ctx, changesSilence)
		status, err := n.Client.At(address).ClusterStatus(asking, connect.NewRequest(&apiv1.ClusterStatusRequest{}))
		if cancel(); err == nil {
			nodes = status.Msg.GetNodes()
			break
		}
	}
	last := map[bool]int{true: 1}
	slices.SortStableFunc(nodes, func(x, y *apiv1.Node) int {
		return cmp.Or(last[x.GetLeader()]-last[y.GetLeader()], cmp.Compare(x.GetBehind(), y.GetBehind()))
	})
	for _, node := range nodes {
		if node.GetReachable() {
			order = append(order, node.GetApiAddress())
		}
	}
	for _, address := range n.Given {
		if !slices.Contains(order, address) {
			order = append(order, address)
		}
	}
	return order
}

func (n *Nodes) askOne(ctx context.Context, address, path string, silence time.Duration, take func(backup.Header, io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(silence, func() { cancel(fmt.Errorf("%s has sent nothing for %v", address, silence)) })
	answer, err := n.Client.Get(ctx, address, path)
	if silent.Stop(); err == nil {
		defer answer.Body.Close()
		err = take(headerOf(answer.Header), &watched{answer.Body, silent, silence})
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func headerOf(h http.Header) backup.Header {
	index, _ := strconv.ParseUint(h.Get(api.BackupIndex), 10, 64) // older nodes do not say it
	return backup.Header{Cluster: h.Get(api.BackupCluster), Node: h.Get(api.BackupNode), Index: index, Taken: time.Now().UTC()}
}

// watched has a timer run while it waits.
type watched struct {
	io.Reader
	silent *time.Timer
	within time.Duration
}

func (w *watched) Read(p []byte) (int, error) {
	w.silent.Reset(w.within)
	defer w.silent.Stop()
	return w.Reader.Read(p)
}
