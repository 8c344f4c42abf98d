package claim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk/api/storefiles"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

const (
	// LateWindow is how long after an intent was written its requests are assumed to arrive. A
	// request begins within intentRefresh, is repeated for five minutes, and S3 accepts it for 15
	// minutes after it was signed. The rest allows for clocks that differ.
	LateWindow    = 30 * time.Minute
	intentRefresh = time.Minute
)

// An intent is named like a temporary file of its export's claim. Every release therefore skips it
// as input, and Release deletes it.
const intentPrefix = storefiles.TempPrefix + filePrefix

var intentFile = regexp.MustCompile(`^` + regexp.QuoteMeta(intentPrefix) + `(\d{12})-\d+$`)

// Intent is a file in a bucket, which says that an attempt of an export is changing files there. The
// attempt deletes it once all its requests have been answered. So an intent that remains shows that
// a request may still be on its way.
type Intent struct {
	Name    string    `json:"-"`
	Export  string    `json:"export"` // Owner.ID
	Job     string    `json:"job,omitempty"`
	Scope   Scope     `json:"scope"`
	Written time.Time `json:"written"`
}

// Expiry returns when the intent's requests can no longer arrive.
func (i Intent) Expiry() time.Time { return i.Written.Add(LateWindow) }

// IsExpired reports whether Expiry has passed.
func (i Intent) IsExpired() bool { return time.Now().After(i.Expiry()) }

// Sender keeps the intent of one attempt. It is safe for concurrent use.
type Sender struct {
	destination store.Store
	history     *History // has a copy of the intent, unless it is nil
	announced   atomic.Bool
	unanswered  atomic.Bool

	mu     sync.Mutex
	intent Intent
	copies []string // names in the history, one for each day
}

// NewSender returns the Sender for an attempt that changes a scope. The attempt must make its
// requests with the returned context. history may be nil.
func (c Claim) NewSender(ctx context.Context, scope Scope, history *History) (context.Context, *Sender) {
	name := fmt.Sprintf("%s%s-%d", intentPrefix, c.Owner.ID, rand.Uint32())
	s := &Sender{
		destination: c.Destination,
		history:     history,
		intent:      Intent{Name: name, Export: c.Owner.ID, Job: c.Owner.Job, Scope: scope},
	}
	return store.OnUnanswered(ctx, func() {
		if s.announced.Load() { // earlier requests change nothing that a reader sees
			s.unanswered.Store(true)
		}
	}), s
}

// Announce must be called before each change. It does nothing for a nil Sender.
func (s *Sender) Announce(ctx context.Context) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.announced.Load() && time.Since(s.intent.Written) < intentRefresh {
		return nil
	}
	s.intent.Written = time.Now()
	if err := writeJSON(ctx, s.destination, s.intent.Name, s.intent, true); err != nil {
		return err
	}
	s.addCopy(ctx)
	s.announced.Store(true)
	return nil
}

// addCopy keeps the intent for a user who empties the destination after a crash. Workers need no
// permission for that, so an error only leaves the intent without a copy.
func (s *Sender) addCopy(ctx context.Context) {
	if s.history == nil {
		return
	}
	name := s.history.intentName(s.intent)
	if writeJSON(ctx, s.history.store, name, s.intent, false) == nil && !slices.Contains(s.copies, name) {
		s.copies = append(s.copies, name)
	}
}

// Close deletes the intent, or returns it if a request has got no answer.
func (s *Sender) Close(ctx context.Context) (_ Intent, unanswered bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unanswered.Load() {
		return s.intent, true
	}
	// A file that remains only causes a notice.
	if !s.intent.Written.IsZero() {
		_ = s.destination.Remove(ctx, s.intent.Name)
	}
	for _, name := range s.copies {
		_ = s.history.store.Remove(ctx, name)
	}
	return Intent{}, false
}

// Intents returns the intents in the destination. If one may not be read, its scope is taken to be
// the given one if it is of this export, and to be empty otherwise.
func (c Claim) Intents(ctx context.Context, own Scope) (intents []Intent, _ error) {
	for file, err := range c.Destination.List(ctx, intentPrefix) {
		if err != nil {
			return nil, err
		}
		match := intentFile.FindStringSubmatch(file.Name)
		if match == nil {
			continue
		}
		intent := Intent{Name: file.Name, Export: match[1], Written: file.Changed}
		if intent.Export == c.Owner.ID {
			intent.Job = c.Owner.Job
			intent.Scope = own
		}
		intents = append(intents, intent)
	}
	return intents, readIntents(ctx, c.Destination, intents)
}

// readIntents fills in the intents from their files. It leaves those that are gone or may not be read.
func readIntents(ctx context.Context, from store.Store, intents []Intent) error {
	return store.Concurrently(len(intents), func(i int) error {
		read := Intent{Name: intents[i].Name}
		err := readJSON(ctx, from, read.Name, &read)
		if read.Export != "" {
			intents[i] = read
		}
		if errors.Is(err, fs.ErrPermission) {
			return nil
		}
		return err
	})
}

// intentsPrefix differs from prefix, so that every export can list the few intents without the
// other records.
func (h History) intentsPrefix(written time.Time) string {
	h.folder += "/" + intentPrefix
	return h.prefix(written)
}

func (h History) intentName(intent Intent) string {
	return fmt.Sprintf("%s%016x", h.intentsPrefix(intent.Written), xxhash.Sum64String(intent.Name))
}

// AddIntent keeps an intent, which must not stay in a complete destination.
func (h History) AddIntent(ctx context.Context, intent Intent) error {
	return writeJSON(ctx, h.store, h.intentName(intent), intent, true)
}

// Intents returns the intents in the history that have not expired.
func (h History) Intents(ctx context.Context) (intents []Intent, _ error) {
	now := time.Now()
	prefixes := slices.Compact([]string{h.intentsPrefix(now.Add(-LateWindow)), h.intentsPrefix(now)})
	for _, prefix := range prefixes {
		for file, err := range h.store.List(ctx, prefix) {
			if err != nil {
				return nil, err
			}
			intents = append(intents, Intent{Name: file.Name})
		}
	}
	err := readIntents(ctx, h.store, intents)
	return slices.DeleteFunc(intents, Intent.IsExpired), err
}
