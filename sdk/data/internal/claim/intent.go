package claim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// lateWindow is how long after an intent was written its requests are assumed to arrive. A change
// begins within intentRefresh, its preparation and its request may each wait for five minutes, and
// S3 accepts a request for 15 minutes after it was signed. The rest allows for clocks that differ.
const lateWindow = 30 * time.Minute

// An intent is named like a temporary file of its export's claim. Every release therefore skips it
// as input, and Release deletes it.
const intentPrefix = mapreduce.TempPrefix + filePrefix

var intentFile = regexp.MustCompile(`^` + regexp.QuoteMeta(intentPrefix) + `(\d{12})-\d+$`)

// Intent is a file in a bucket, which says that an attempt of an export is changing files there.
// The attempt deletes it once all its requests have been answered. So an intent that remains shows
// that a request may still be on its way.
type Intent struct {
	Name    string    `json:"-"`
	Export  string    `json:"export"` // Owner.ID
	Job     string    `json:"job,omitempty"`
	Scope   Scope     `json:"scope"`
	Written time.Time `json:"written"`
	// Marks is set for requests that place a marker or remove _SUCCESS. Unlike a late part, they
	// also harm their own export.
	Marks bool `json:"marks,omitempty"`
}

// Expiry returns when the intent's requests can no longer arrive.
func (i Intent) Expiry() time.Time { return i.Written.Add(lateWindow) }

// IsExpired reports whether Expiry has passed.
func (i Intent) IsExpired() bool { return time.Now().After(i.Expiry()) }

// Intents returns the intents in the destination. One that may not be read gets the assumed scope.
func (c Claim) Intents(ctx context.Context, assumed Scope) (intents []Intent, _ error) {
	for file, err := range c.Destination.List(ctx, intentPrefix) {
		if err != nil {
			return nil, err
		}
		if match := intentFile.FindStringSubmatch(file.Name); match != nil {
			intents = append(intents, Intent{Name: file.Name, Export: match[1], Scope: assumed, Written: file.Changed})
		}
	}
	return readIntents(ctx, c.Destination, intents)
}

// readIntents replaces listed intents with the contents of their files, and drops those that are
// gone by now. An intent that may not be read stays as it was listed, if its name has told its
// export.
func readIntents(ctx context.Context, from store.Store, intents []Intent) ([]Intent, error) {
	err := store.Concurrently(len(intents), func(i int) error {
		read := Intent{Name: intents[i].Name}
		err := readJSON(ctx, from, read.Name, &read)
		if errors.Is(err, fs.ErrPermission) {
			return nil
		}
		intents[i] = read
		return err
	})
	return slices.DeleteFunc(intents, func(i Intent) bool { return i.Export == "" }), err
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

// Intents returns the copies of intents that have not expired.
func (h History) Intents(ctx context.Context) (intents []Intent, _ error) {
	now := time.Now()
	prefixes := slices.Compact([]string{h.intentsPrefix(now.Add(-lateWindow)), h.intentsPrefix(now)})
	for _, prefix := range prefixes {
		for file, err := range h.store.List(ctx, prefix) {
			if err != nil {
				return nil, err
			}
			if now.Sub(file.Changed) < 2*lateWindow { // the store's clock may be behind
				intents = append(intents, Intent{Name: file.Name})
			}
		}
	}
	intents, err := readIntents(ctx, h.store, intents)
	return slices.DeleteFunc(intents, Intent.IsExpired), err
}
