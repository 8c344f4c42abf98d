package backupstore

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

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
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
	Client *apiclient.Client
	Note   func(format string, args ...any)

	mu    sync.Mutex // guards route
	route *route     // nil: not known
}

// route is the cluster at the given addresses, and the addresses at which to ask it, in order.
type route struct {
	cluster   string // "": no given address has said
	addresses []string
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
	if errors.Is(err, apiclient.ErrGone) {
		err = api.ErrLogCut
	}
	return now, all, err
}

// ask tries one node after another. Who has answered is the first next time.
func (n *Nodes) ask(ctx context.Context, path string, silence time.Duration, take func(backup.Header, io.Reader) error) error {
	n.mu.Lock()
	r := n.route
	n.mu.Unlock()
	if r == nil {
		var err error
		if r, err = n.find(ctx); err != nil {
			return err
		}
	}
	var errs []error
	for i, address := range r.addresses {
		err := n.askOne(ctx, address, path, silence, func(h backup.Header, body io.Reader) error {
			if r.cluster != "" && h.Cluster != "" && h.Cluster != r.cluster {
				return fmt.Errorf("%s now leads to cluster %s, not %s", address, h.Cluster, r.cluster)
			}
			return take(h, body)
		})
		if code, _ := exit.Of(err); err == nil || ctx.Err() != nil || errors.Is(err, errVault) || code == exit.Denied { // as by any other node
			n.remember(&route{r.cluster, slices.Concat(r.addresses[i:], r.addresses[:i])})
			return err
		}
		errs = append(errs, err)
	}
	n.remember(nil)
	return exit.With(exit.Unavailable, "`fanfold cluster status` shows which nodes are reachable", errors.Join(errs...))
}

func (n *Nodes) remember(r *route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.route = r
}

// find puts a follower that is up to date first, so that the leader has its hands free.
func (n *Nodes) find(ctx context.Context) (*route, error) {
	survey := n.Client.Survey(ctx, changesSilence)
	if err := survey.Conflict(); err != nil {
		return nil, exit.With(exit.Conflict, "give only the addresses of the cluster to back up, and run `fanfold doctor`", err)
	}
	last := map[bool]int{true: 1}
	slices.SortStableFunc(survey.Members, func(x, y apiclient.MemberProbe) int {
		return cmp.Or(last[x.Node.GetLeader()]-last[y.Node.GetLeader()], cmp.Compare(x.Node.GetBehind(), y.Node.GetBehind()))
	})
	r := &route{cluster: survey.Cluster}
	for _, m := range survey.Members {
		if why := survey.Foreign(m); why != "" {
			n.Note("warning: there are two clusters, and this backup has only the first: %s; run `fanfold doctor`", why)
		} else if m.Err == nil && m.Node.GetReachable() {
			r.addresses = append(r.addresses, m.Address)
		}
	}
	for _, p := range survey.Given {
		if !slices.Contains(r.addresses, p.Address) {
			r.addresses = append(r.addresses, p.Address)
		}
	}
	return r, nil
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
