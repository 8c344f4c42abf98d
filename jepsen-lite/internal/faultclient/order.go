// Package faultclient is the fault injection client: the runner uses it to control disk,
// clock and reply faults inside a node's process. An [Order] describes the faults, and [Give] sends
// it. The package also builds the node binaries that a run needs.
//
// The server side is package inject, which exists only with the chaos build tag.
package faultclient

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// These flags of the node command set the address for orders and the initial order.
const (
	ListenFlag = "faults-listen"
	FirstFlag  = "faults-first"
)

// Order is the set of faults that are active in a node. It replaces the previous order. The zero
// value is a healthy machine.
type Order struct {
	Disk  Disk  `json:"disk,omitzero"`
	Clock Clock `json:"clock,omitzero"`
	// DropReplies is the fraction of API replies, from 0 to 1, that are replaced by a connection
	// reset. The call takes effect, but the caller does not learn of it.
	DropReplies float64 `json:"drop_replies,omitempty"`
	// SleptFile names an 8-byte file that holds the nanoseconds for which the process was stopped.
	// The monotonic clock subtracts them from then on, as on a suspended machine. It works only on
	// linux/amd64.
	SleptFile string `json:"slept_file,omitempty"`
	// PlantPanics makes the state machine panic for the workflows that inject.PlantedPanics names.
	// Only the first order counts, and all nodes must have it.
	PlantPanics bool `json:"plant_panics,omitempty"`
}

// Behaviour is a disk fault that affects writes. Reads always work, as if from the page cache.
type Behaviour string

const (
	Healthy Behaviour = ""
	Slow    Behaviour = "slow"   // every write and sync takes Disk.Delay longer
	Hang    Behaviour = "hang"   // no write ever returns
	Error   Behaviour = "error"  // writes fail with EIO; half of those to the log still take effect
	Forget  Behaviour = "forget" // one sync of the log fails, and its pages are marked clean
	Full    Behaviour = "full"   // writes that need space fail with ENOSPC; removing and syncing work
)

// Disk is a disk fault and the stores that it affects.
type Disk struct {
	Does  Behaviour     `json:"does,omitempty"`
	Log   bool          `json:"log,omitempty"`   // affect the Raft log and stable store
	State bool          `json:"state,omitempty"` // affect the state store
	Delay time.Duration `json:"delay,omitempty"` // added latency for Slow
	// SyncsOnly limits the fault in file systems to syncs.
	SyncsOnly bool `json:"syncs_only,omitempty"`
	// Forgotten names the file in which the Forget fault saves the pages that it loses.
	Forgotten string `json:"forgotten,omitempty"`
}

// String describes the order for reports.
func (o Order) String() string {
	var parts []string
	if o.Disk.Does != Healthy {
		users := map[[2]bool]string{{true, true}: "log and state", {true, false}: "log", {false, true}: "state"}[[2]bool{o.Disk.Log, o.Disk.State}]
		parts = append(parts, fmt.Sprintf("%s disk: %s", users, o.Disk.Does))
		if o.Disk.Does == Slow {
			parts = append(parts, fmt.Sprintf("by %v", o.Disk.Delay.Round(time.Millisecond)))
		}
	}
	if o.Clock.Offset != 0 {
		parts = append(parts, fmt.Sprintf("clock %+.1f s", o.Clock.Offset.Seconds()))
	}
	if o.Clock.Drift != 0 {
		parts = append(parts, fmt.Sprintf("clock drift %+.1f s/s", o.Clock.Drift))
	}
	if o.Clock.Frozen {
		parts = append(parts, "clock frozen")
	}
	if o.SleptFile != "" {
		parts = append(parts, "asleep")
	}
	if o.DropReplies > 0 {
		parts = append(parts, fmt.Sprintf("%.0f %% of responses dropped", 100*o.DropReplies))
	}
	return strings.Join(parts, " ")
}

// Clock is a fault of the wall clock.
type Clock struct {
	Offset time.Duration `json:"offset,omitempty"` // added to the true time
	Frozen bool          `json:"frozen,omitempty"` // stop the clock at the time of the order
	Drift  float64       `json:"drift,omitempty"`  // seconds gained per second since the order
}

// Effects counts the operations that faults have affected since a node's process started.
type Effects struct {
	Slowed  int64 `json:"slowed"`  // writes
	Hung    int64 `json:"hung"`    // writes
	Failed  int64 `json:"failed"`  // writes
	Refused int64 `json:"refused"` // writes that failed with ENOSPC
	Misread int64 `json:"misread"` // readings of a wrong clock
	Dropped int64 `json:"dropped"` // replies
}

// Minus returns the effects since an earlier count.
func (e Effects) Minus(before Effects) Effects {
	return Effects{
		Slowed: e.Slowed - before.Slowed, Hung: e.Hung - before.Hung, Failed: e.Failed - before.Failed,
		Refused: e.Refused - before.Refused, Misread: e.Misread - before.Misread, Dropped: e.Dropped - before.Dropped,
	}
}

// Path is the URL path at which a node accepts an Order as JSON. The node replies with its Effects.
const Path = "/order"

// Give sends an order to the node at address and returns the node's effects so far. It retries
// until ctx is done, because a node that has just started may not be listening yet.
func Give(ctx context.Context, address string, o Order) (Effects, error) {
	body, err := json.Marshal(o)
	if err != nil {
		return Effects{}, err
	}
	return call(ctx, http.MethodPost, address, body)
}

// Ask returns a node's effects so far.
func Ask(ctx context.Context, address string) (Effects, error) {
	return call(ctx, http.MethodGet, address, nil)
}

func call(ctx context.Context, method, address string, body []byte) (e Effects, err error) {
	for {
		if e, err = once(ctx, method, address, body); err == nil {
			return e, nil
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return e, fmt.Errorf("the node accepts no fault commands at %s: %w", address, err)
		}
	}
}

func once(ctx context.Context, method, address string, body []byte) (e Effects, err error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+Path, bytes.NewReader(body))
	if err != nil {
		return e, err
	}
	request.Close = true // a pooled connection to a killed node would still look usable
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return e, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 1<<10))
		return e, fmt.Errorf("%s: %s", response.Status, text)
	}
	return e, json.NewDecoder(response.Body).Decode(&e)
}
