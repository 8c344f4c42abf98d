// Package viewmux lets all followers of a view in one client share one stream. A web service has a
// follower for each open page, and with a stream each, the node would send a popular view thousands
// of times.
package viewmux

import (
	"context"
	"iter"
	"sync"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Key names a view of a job.
type Key struct{ Job, View string }

// Update is the state of a view at a log index.
type Update struct {
	Index uint64
	Shown *apiv1.Shown // nil: not published yet. Followers share it, and must not modify it.
}

// UpdateOf converts the response to a request for one view.
func UpdateOf(res *apiv1.ListShownResponse) Update {
	u := Update{Index: res.Index}
	if len(res.Shown) > 0 {
		u.Shown = res.Shown[0]
	}
	return u
}

// Source calls put with the current state of a view and then with later ones. It returns nil after
// the state of the finished job.
type Source func(ctx context.Context, put func(Update)) error

// Feeds holds the running sources of a client. The zero value is ready to use.
type Feeds struct {
	mu   sync.Mutex // guards open, and the fields of every feed
	open map[Key]*feed
}

// feed is a running source. It keeps only the newest update, so a slow follower needs no buffer and
// delays nobody.
type feed struct {
	stop      context.CancelFunc
	followers int
	state     state
}

type state struct {
	newest  Update
	ended   bool
	err     error         // of the source, once it has ended
	changed chan struct{} // closed when this state is replaced
}

// Follow yields the updates of a view until its source ends or ctx is done, and may repeat one. It
// starts source unless another follower has. readAt is the log index at which the caller has just
// read the view: a source that was already running may still be behind that.
func (fs *Feeds) Follow(ctx context.Context, key Key, readAt uint64, source Source) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		f, started := fs.join(ctx, key, source)
		defer fs.leave(key, f)
		behind := !started
		for ctx.Err() == nil {
			s := fs.stateOf(f)
			behind = behind && s.newest.Index < readAt
			if !behind && s.newest.Shown != nil && !yield(s.newest, nil) {
				return
			}
			switch {
			case s.ended && behind: // the job may have been retried since; any later source is current
				fs.Follow(ctx, key, 0, source)(yield)
				return
			case s.err != nil:
				yield(Update{}, s.err)
				return
			case s.ended:
				return
			}
			select {
			case <-s.changed:
			case <-ctx.Done():
			}
		}
		yield(Update{}, context.Cause(ctx))
	}
}

func (fs *Feeds) stateOf(f *feed) state {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return f.state
}

// join adds a follower to the feed of key, and reports whether it has started that feed.
func (fs *Feeds) join(ctx context.Context, key Key, source Source) (f *feed, started bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f := fs.open[key]; f != nil {
		f.followers++
		return f, false
	}
	// The source can outlive its first follower, but interceptors may need that context's values.
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	f = &feed{stop: stop, followers: 1, state: state{changed: make(chan struct{})}}
	if fs.open == nil {
		fs.open = map[Key]*feed{}
	}
	fs.open[key] = f
	go fs.run(ctx, key, f, source)
	return f, true
}

func (fs *Feeds) run(ctx context.Context, key Key, f *feed, source Source) {
	err := source(ctx, func(u Update) {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		close(f.state.changed)
		f.state = state{newest: u, changed: make(chan struct{})}
	})
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.remove(key, f)
	close(f.state.changed)
	f.state = state{newest: f.state.newest, ended: true, err: err}
}

// leave removes a follower, and stops the source after the last one.
func (fs *Feeds) leave(key Key, f *feed) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f.followers--
	if f.followers == 0 {
		f.stop()
		fs.remove(key, f)
	}
}

// remove keeps new followers from joining f. Precondition: mu is held.
func (fs *Feeds) remove(key Key, f *feed) {
	if fs.open[key] == f {
		delete(fs.open, key)
	}
}
