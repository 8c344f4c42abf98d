package banktest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// The kinds of entries in the bank's books. The carrier behaves like the bank, and shares them.
const (
	payment = "payment"
	parcel  = "parcel"
)

var (
	errReset    = errors.New("connection reset")
	errDeclined = sdk.NoEffect(errors.New("declined"))
	errFrozen   = sdk.Permanent(errors.New("the account is frozen"))
)

// account is the bank's record of one order.
type account struct {
	mu       sync.Mutex
	random   *rand.Rand
	flaky    float64   // the share of requests that go wrong
	thaws    time.Time // refunds are refused until then
	entries  map[string]*entry
	approved []int
	events   []string
	troubled chan struct{} // gets a value when a request goes wrong
}

// entry is what has happened under one idempotency key.
type entry struct {
	kind      string // "" until a request has had its effect
	amount    int
	closed    bool          // it is declined or void
	refusedTo *sdk.TaskInfo // who has asked for its refund in vain
}

func newAccount(random *rand.Rand) *account {
	a := &account{random: random, entries: map[string]*entry{}, troubled: make(chan struct{}, 1)}
	a.flaky = oneOf(a, 0.1, 0.5, 0.9)
	a.thaws = time.Now().Add(oneOf(a, 0, 0, 0, 0, 10*day, 1000*day))
	return a
}

// oneOf picks with the account's own generator, so that orders do not disturb each other's choices.
func oneOf[T any](a *account, all ...T) T {
	a.mu.Lock()
	defer a.mu.Unlock()
	return all[a.random.IntN(len(all))]
}

func (a *account) chance(p float64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.random.Float64() < p
}

func (a *account) logf(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events = append(a.events, time.Now().UTC().Format("Jan 02 15:04:05 ")+fmt.Sprintf(format, args...))
}

func (a *account) approve(amount int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.approved = append(a.approved, amount)
}

// update changes the entry of a key atomically.
func (a *account) update(key string, change func(*entry) error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.entries[key] == nil {
		a.entries[key] = new(entry)
	}
	return change(a.entries[key])
}

// book handles a request that has arrived. A repeated one gets the first one's answer.
func (a *account) book(key, kind string, amount int) error {
	decline := a.chance(0.15)
	err := a.update(key, func(e *entry) error {
		if e.closed || (decline && e.kind == "") {
			e.closed = true
			return errDeclined
		}
		if e.kind == "" {
			e.kind = kind
			e.amount = amount
		}
		return nil
	})
	a.logf("%s of %d under %s: %v", kind, amount, key, err)
	return err
}

// request sends a request over a bad network.
func (a *account) request(ctx context.Context, kind string, amount int) error {
	key := sdk.Key(ctx)
	time.Sleep(time.Second)
	if !a.chance(a.flaky) {
		return a.book(key, kind, amount)
	}
	trouble := oneOf(a, "lost request", "late request", "lost response", "lost response", "late response", "pending")
	a.logf("%s: %s", key, trouble)
	select {
	case a.troubled <- struct{}{}:
	default:
	}
	switch trouble {
	case "late request":
		time.AfterFunc(oneOf(a, time.Minute, 3*time.Hour), func() { _ = a.book(key, kind, amount) })
	case "lost response":
		_ = a.book(key, kind, amount)
	case "late response":
		_ = a.book(key, kind, amount)
		<-ctx.Done()
	case "pending":
		_ = a.book(key, kind, amount)
		return sdk.Snooze(5 * time.Minute)
	}
	return errReset
}

// void reverses what was booked under a key, and refuses later requests with it.
func (a *account) void(ctx context.Context, key string) error {
	if a.chance(0.1) {
		return errReset
	}
	err := a.update(key, func(e *entry) error {
		if e.kind == payment && !e.closed && time.Now().Before(a.thaws) {
			e.refusedTo = new(sdk.Info(ctx))
			return errFrozen
		}
		e.closed = true
		return nil
	})
	a.logf("void %s: %v", key, err)
	if a.chance(0.1) {
		return errReset
	}
	return err
}

// statement sums up an account.
type statement struct {
	payments, parcels, refunds int
	unapproved                 []int           // the amounts of payments, refunded or not, that nobody has approved
	refused                    []*sdk.TaskInfo // the refunds that the bank still refuses
}

func (a *account) statement() (s statement) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range a.entries {
		if e.kind == payment && !slices.Contains(a.approved, e.amount) {
			s.unapproved = append(s.unapproved, e.amount)
		}
		switch {
		case e.kind == payment && e.closed:
			s.refunds++
		case e.kind == payment:
			s.payments++
		case e.kind == parcel && !e.closed:
			s.parcels++
		}
		if e.refusedTo != nil && !e.closed {
			s.refused = append(s.refused, e.refusedTo)
		}
	}
	return s
}
