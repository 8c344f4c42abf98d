// Package claim keeps the exports to one destination from mixing their files.
//
// A running export has a claim, which is a file .export-ID at the top of its destination. It names
// the export's owner, its directories and how far it has come. Only the owner writes it, so a store
// needs no conditional write: it is enough that a listing shows every committed file.
//
// A unique key in the cluster would be a simpler lock. But it needs a child job, cannot be read
// from an input that a codec has encoded, cannot express that directories overlap, and is invisible
// to other namespaces and to exports without a cluster. The price of files is that exports poll.
package claim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

const (
	filePrefix = ".export-"
	// maxFileBytes exceeds the size of a claim, whose directories have come in a task's input.
	maxFileBytes = 128 << 20
)

var fileName = regexp.MustCompile(`^\.export-\d{12}$`)

// IsFile reports whether a name, without its directory, is that of a claim.
func IsFile(name string) bool { return fileName.MatchString(name) }

func heartbeatName(o Owner) string { return filePrefix + o.ID + ".heartbeat" }

// state says how far an export has come. The values are stored.
type state string

const (
	staging   state = "staging"   // it writes files out of sight
	waiting   state = "waiting"   // it waits for its turn
	entering  state = "entering"  // it keeps others from taking the turn while it takes its own
	holding   state = "holding"   // it may change the parts in its scope
	finishing state = "finishing" // it is about to write _SUCCESS
)

// entry is the content of a claim's file. That of a missing file is zero.
type entry struct {
	Owner Owner `json:"owner"`
	State state `json:"state"`
	Scope Scope `json:"scope,omitzero"`
	// Ticket orders the exports that wait.
	Ticket  int64     `json:"ticket,omitempty"`
	Written time.Time `json:"written"`
}

// Claim is an export's handle on its claim, which need not exist yet.
type Claim struct {
	Owner       Owner
	Destination store.Store
}

// readJSON leaves into unchanged if the file is missing, or if a power failure has cut it short.
func readJSON(ctx context.Context, from store.Store, name string, into any) error {
	file, err := from.Read(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	doc, err := io.ReadAll(io.LimitReader(file, maxFileBytes))
	if err != nil || !json.Valid(doc) {
		return err
	}
	return json.Unmarshal(doc, into)
}

func writeJSON(ctx context.Context, to store.Store, name string, value any, durable bool) error {
	doc, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return store.WriteFile(ctx, to, name, doc, durable)
}

func (c Claim) exists(ctx context.Context) (bool, error) {
	return store.HasFile(ctx, c.Destination, filePrefix+c.Owner.ID)
}

func (c Claim) write(ctx context.Context, e entry) (err error) {
	if ctx.Err() != nil { // another attempt may own the file by now
		return context.Cause(ctx)
	}
	if e.Owner, err = c.Owner.located(ctx); err != nil {
		return err
	}
	e.Written = time.Now()
	return writeJSON(ctx, c.Destination, filePrefix+c.Owner.ID, e, e.State == holding)
}

func (c Claim) remove(ctx context.Context, of Owner) error {
	return errors.Join(c.Destination.Remove(ctx, heartbeatName(of)), c.Destination.Remove(ctx, filePrefix+of.ID))
}

// read returns the destination's claims.
func (c Claim) read(ctx context.Context) (own entry, others []entry, _ error) {
	var all []entry
	for file, err := range c.Destination.List(ctx, filePrefix) {
		if err != nil {
			return own, nil, err
		}
		if fileName.MatchString(file.Name) {
			all = append(all, entry{Owner: Owner{ID: file.Name[len(filePrefix):]}})
		}
	}
	err := store.Concurrently(len(all), func(i int) error {
		return readJSON(ctx, c.Destination, filePrefix+all[i].Owner.ID, &all[i])
	})
	if errors.Is(err, fs.ErrPermission) {
		const text = "to take turns, an export needs permission to read %s* in its destination: %w"
		err = fmt.Errorf(text, filePrefix, err)
	}
	for _, e := range all {
		if e.Owner.ID == c.Owner.ID {
			own = e
		} else {
			others = append(others, e)
		}
	}
	return own, others, err
}

// state returns how far the export has come, or "" without a claim.
func (c Claim) state(ctx context.Context) (state, error) {
	var own entry
	err := readJSON(ctx, c.Destination, filePrefix+c.Owner.ID, &own)
	return own.State, err
}

// ClockOffset returns how far the destination's clock is ahead of this machine's. The claim must
// just have been written.
func (c Claim) ClockOffset(ctx context.Context) (time.Duration, error) {
	for file, err := range c.Destination.List(ctx, filePrefix+c.Owner.ID) {
		return time.Until(file.Changed), err
	}
	return 0, ErrLost
}

// Stage must be called before a file is staged, so that other exports leave it alone.
func (c Claim) Stage(ctx context.Context) error {
	if found, err := c.exists(ctx); found || err != nil {
		return err
	}
	return c.write(ctx, entry{State: staging})
}

// Live returns the IDs of the other exports that may still publish their staged files. It removes
// the claims of the rest, except for a turn, with which a retry resumes.
func (c Claim) Live(ctx context.Context) (map[string]bool, error) {
	_, others, err := c.read(ctx)
	if err != nil {
		return nil, err
	}
	live := map[string]bool{}
	for _, e := range others {
		isLive, err := c.isLive(ctx, e, stagingTimeout)
		if err != nil {
			return nil, err
		}
		if isLive {
			live[e.Owner.ID] = true
		} else if e.State != holding {
			if err := c.remove(ctx, e.Owner); err != nil {
				return nil, err
			}
		}
	}
	return live, nil
}

// IsPublishing reports whether another job is known to be replacing parts of a scope.
func (c Claim) IsPublishing(ctx context.Context, scope Scope) (bool, error) {
	_, others, err := c.read(ctx)
	if err != nil {
		return false, err
	}
	others = slices.DeleteFunc(others, func(e entry) bool { return !e.Scope.Overlaps(scope) })
	publisher, err := c.firstLive(ctx, others, 0)
	return publisher != nil, err
}

// Release removes the claim, and what killed attempts have left of it.
func (c Claim) Release(ctx context.Context) error {
	for file, err := range c.Destination.List(ctx, mapreduce.TempPrefix+filePrefix+c.Owner.ID) {
		if err == nil {
			err = c.Destination.Remove(ctx, file.Name)
		}
		if err != nil {
			return err
		}
	}
	return c.remove(ctx, c.Owner)
}
