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

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// Source supplies the data of the cluster that is backed up. Its methods may be called
// concurrently.
type Source interface {
	// State calls keep with a snapshot. If the transfer fails, it may call keep again with another.
	State(ctx context.Context, keep func(backup.Header, io.Reader) error) error
	// Changes returns the cluster's ID and log position. If the ID equals cluster, it also returns
	// entries that follow the given index, or backup.ErrLogCut if no node has them any more.
	Changes(ctx context.Context, cluster string, after uint64, claim Claim) (backup.Header, []backup.Change, error)
}

// Claim tells the cluster what can be restored. The zero value says nothing.
type Claim struct {
	Kept bool // the entries before the requested ones were stored
	// Checked, with Kept, is the last entry that is known to be restorable with its files, or 0.
	Checked uint64
	Broken  bool // the repository cannot be restored
}

// These timeouts limit how long a node may send nothing before the next node is tried.
const (
	changesIdleTimeout = 3 * time.Second
	stateIdleTimeout   = time.Minute
)

// Nodes is a Source that reads from the nodes of a running cluster.
type Nodes struct {
	Client *apiclient.Client
	Note   func(format string, args ...any)
	// SkipBlocked prefers a cluster that serves to blocked nodes at the other addresses. One member
	// that was restored by mistake must not end the continuous backup of the rest.
	SkipBlocked bool

	mu    sync.Mutex // guards route
	route *route     // nil until discovered, and after all addresses have failed
}

// route holds a cluster's ID and its nodes' addresses, in the order in which to try them.
type route struct {
	cluster   string // "" if none of the configured addresses reported an ID
	addresses []string
}

// State implements Source.
func (n *Nodes) State(ctx context.Context, keep func(backup.Header, io.Reader) error) error {
	return n.get(ctx, "/backup", stateIdleTimeout, keep)
}

// Changes implements Source.
func (n *Nodes) Changes(
	ctx context.Context, cluster string, after uint64, claim Claim,
) (now backup.Header, all []backup.Change, err error) {
	path := fmt.Sprintf("/backup/changes?cluster=%s&after=%d", cluster, after)
	if claim.Kept {
		path += fmt.Sprint("&kept=", claim.Checked)
	}
	if claim.Broken {
		path += "&broken"
	}
	err = n.get(ctx, path, changesIdleTimeout, func(h backup.Header, r io.Reader) (err error) {
		now = h
		all, err = backup.ReadChanges(r, after)
		return err
	})
	if errors.Is(err, apiclient.ErrGone) {
		err = backup.ErrLogCut
	}
	return now, all, err
}

// get requests path from each node in turn until one succeeds, and passes the response to take.
// That node is tried first on the next call.
func (n *Nodes) get(ctx context.Context, path string, idleTimeout time.Duration, take func(backup.Header, io.Reader) error) error {
	n.mu.Lock()
	r := n.route
	n.mu.Unlock()
	if r == nil {
		var err error
		if r, err = n.discover(ctx); err != nil {
			return err
		}
	}
	var errs []error
	for i, address := range r.addresses {
		err := n.getFrom(ctx, address, path, idleTimeout, func(h backup.Header, body io.Reader) error {
			if r.cluster != "" && h.Cluster != "" && h.Cluster != r.cluster {
				return fmt.Errorf("%s now leads to cluster %s, not %s", address, h.Cluster, r.cluster)
			}
			return take(h, body)
		})
		// Stop on success, and on errors that every other node would cause too.
		if code, _ := exit.Of(err); err == nil || ctx.Err() != nil || errors.Is(err, errStore) || code == exit.Denied {
			n.setRoute(&route{r.cluster, slices.Concat(r.addresses[i:], r.addresses[:i])})
			return err
		}
		errs = append(errs, err)
	}
	n.setRoute(nil)
	return exit.With(exit.Unavailable, "`fanfold cluster status` shows which nodes are reachable", errors.Join(errs...))
}

func (n *Nodes) setRoute(r *route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.route = r
}

// discover finds the cluster's nodes. It puts the most up-to-date follower first and the leader
// after the followers, to keep the load off the leader.
func (n *Nodes) discover(ctx context.Context) (*route, error) {
	survey := n.Client.Survey(ctx, changesIdleTimeout)
	if n.SkipBlocked {
		survey = n.Client.WithoutBlocked(ctx, survey, changesIdleTimeout)
	}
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

func (n *Nodes) getFrom(ctx context.Context, address, path string, idleTimeout time.Duration, take func(backup.Header, io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(idleTimeout, func() { cancel(fmt.Errorf("%s has sent nothing for %v", address, idleTimeout)) })
	answer, err := n.Client.Get(ctx, address, path)
	timer.Stop()
	if err == nil {
		defer answer.Body.Close()
		err = take(headerOf(answer.Header), &idleTimeoutReader{answer.Body, timer, idleTimeout})
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func headerOf(h http.Header) backup.Header {
	index, _ := strconv.ParseUint(h.Get(backup.IndexHeader), 10, 64) // older nodes do not send the index
	return backup.Header{Cluster: h.Get(backup.ClusterHeader), Node: h.Get(backup.NodeHeader), Index: index, Taken: time.Now().UTC()}
}

// idleTimeoutReader runs a timer during each Read, so that it fires if a Read blocks for too long.
type idleTimeoutReader struct {
	io.Reader
	timer   *time.Timer
	timeout time.Duration
}

func (w *idleTimeoutReader) Read(p []byte) (int, error) {
	w.timer.Reset(w.timeout)
	defer w.timer.Stop()
	return w.Reader.Read(p)
}
