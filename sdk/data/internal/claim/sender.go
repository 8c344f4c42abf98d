package claim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// intentRefresh is the age at which an intent is written again before a change.
const intentRefresh = time.Minute

// Sender keeps the intent of one attempt, or of one export without a job. It is safe for concurrent
// use. Except for Close, its methods accept a nil Sender, which is for a destination without
// requests.
type Sender struct {
	destination store.Store
	history     *History
	name        string
	sending     atomic.Int32 // the number of calls of Send
	unanswered  atomic.Bool

	mu     sync.Mutex
	intent Intent
	// A canceled write may still have created its file, so begun and copies include those.
	begun   bool
	copies  []string // names in the history, one for each day
	hasCopy bool
}

// NewSender returns the Sender for changes to a scope, which must be made with the returned
// context. If history is not nil, it gets a copy of the intent. That copy outlasts the export's
// last step, and a user who empties the destination after a crash.
func (c Claim) NewSender(ctx context.Context, scope Scope, marks bool, history *History) (context.Context, *Sender) {
	name := fmt.Sprintf("%s%s-%d", intentPrefix, c.Owner.ID, rand.Uint32())
	s := &Sender{
		destination: c.Destination,
		history:     history,
		name:        name,
		intent:      Intent{Name: name, Export: c.Owner.ID, Job: c.Owner.Job, Scope: scope, Marks: marks},
	}
	return store.OnUnanswered(ctx, func() {
		if s.sending.Load() > 0 { // between changes there are only requests such as heartbeats
			s.unanswered.Store(true)
		}
	}), s
}

// Owns reports whether an intent in the destination is that of this Sender.
func (s *Sender) Owns(intent Intent) bool { return s != nil && intent.Name == s.name }

// Announce writes the intent unless it is recent. It must be called before each Send.
func (s *Sender) Announce(ctx context.Context) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.intent.Written) < intentRefresh {
		return nil
	}
	fresh := s.intent
	fresh.Written = time.Now()
	var copying sync.WaitGroup
	copying.Go(func() { s.addCopy(ctx, fresh) })
	err := writeJSON(ctx, s.destination, s.name, fresh, true)
	copying.Wait()
	s.begun = s.begun || err == nil || ctx.Err() != nil
	if errors.Is(err, fs.ErrPermission) { // a policy for release 0.7 may list the names of that release
		fieldloss.In(ctx).At("output").Add("if this export is interrupted, the next one may not know: "+
			"allow writing and deleting "+intentPrefix+"* in the destination", 0)
	} else if err != nil {
		return err
	}
	s.intent = fresh
	return nil
}

// addCopy ignores errors, because most exports need no permission to use the history.
func (s *Sender) addCopy(ctx context.Context, intent Intent) {
	if s.history == nil {
		return
	}
	name := s.history.intentName(intent)
	if !slices.Contains(s.copies, name) {
		s.copies = append(s.copies, name)
	}
	s.hasCopy = writeJSON(ctx, s.history.store, name, intent, false) == nil
}

// Send calls change, and notes whether one of its requests got no answer.
func (s *Sender) Send(change func() error) error {
	if s != nil {
		s.sending.Add(1)
		defer s.sending.Add(-1)
	}
	return change()
}

// Close deletes the intent, or returns it if a request has got no answer. The next export may then
// find only the copy, so the caller must warn the user if there is none.
func (s *Sender) Close(ctx context.Context) (_ Intent, needsWarning bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unanswered.Load() {
		return s.intent, !s.hasCopy
	}
	// A file that remains only causes a notice.
	var removing sync.WaitGroup
	for _, name := range s.copies {
		removing.Go(func() { _ = s.history.store.Remove(ctx, name) })
	}
	if s.begun {
		_ = s.destination.Remove(ctx, s.name)
	}
	removing.Wait()
	return Intent{}, false
}
