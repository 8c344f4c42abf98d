package bench

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Item is the payload of a task.
type Item struct {
	ID    int    `json:"id"`
	Chain int    `json:"chain,omitempty"`
	Step  int    `json:"step,omitempty"`
	Pad   string `json:"pad,omitempty"`
}

// padded pads an item so that its JSON has the given size.
func padded(item Item, bytes int) Item {
	item.Pad = ""
	empty, err := json.Marshal(item)
	if err != nil {
		panic(err) // a struct of numbers and a string always encodes
	}
	if missing := bytes - len(empty) - len(`,"pad":""`); missing > 0 {
		item.Pad = strings.Repeat("x", missing)
	}
	return item
}

// Done is a small result.
type Done struct {
	ID int `json:"id"`
}

// chainSteps is the number of steps in a chain.
const chainSteps = 10

var (
	noop       = sdk.Declare[Item, Done]("bench.noop")
	step       = sdk.Declare[Item, Item]("bench.step")
	planTask   = sdk.NewTask("bench.plan", func(_ context.Context, p plan) ([]Item, error) { return p.items(), nil })
	mapTask    = sdk.NewTask("bench.map", func(_ context.Context, item Item) (int, error) { return 1, nil })
	reduceTask = sdk.NewTask("bench.reduce", func(_ context.Context, counts []int) (int, error) {
		total := 0
		for _, n := range counts {
			total += n
		}
		return total, nil
	})

	tenSteps = sdk.NewWorkflow("bench.chain", func(item sdk.Ref[Item]) sdk.Ref[Item] {
		for range chainSteps {
			item = sdk.Then(item, step)
		}
		return item
	})
	mapAndFold = sdk.NewWorkflow("bench.mapreduce", func(p sdk.Ref[plan]) sdk.Ref[int] {
		return sdk.Fold(sdk.Each(sdk.Then(p, planTask), mapTask), reduceTask, sdk.FanIn(1000))
	})
)

// plan is the input of the map workflow: the number of items and the size of each.
type plan struct{ N, Bytes int }

func (p plan) items() []Item {
	items := make([]Item, p.N)
	for i := range items {
		items[i] = padded(Item{ID: i}, p.Bytes)
	}
	return items
}

// handlerTimes records when handlers finish. Each workload has its own.
type handlerTimes struct {
	calls atomic.Uint64 // of noop and step

	mu    sync.Mutex
	ended map[int]time.Time // finish time of noop, by Item.ID; nil unless recordEnds was called
	last  map[int]time.Time // finish time of the latest step, by Item.Chain
	steps []time.Duration   // intervals between consecutive steps of a chain
}

func newHandlerTimes() *handlerTimes {
	return &handlerTimes{last: make(map[int]time.Time)}
}

// tasks returns the worker's standard tasks. The noop and step handlers record their times in p.
func (p *handlerTimes) tasks() []sdk.Registrable {
	return []sdk.Registrable{
		noop.Bind(func(_ context.Context, item Item) (Done, error) {
			p.mu.Lock()
			if p.ended != nil {
				p.ended[item.ID] = time.Now()
			}
			p.mu.Unlock()
			p.calls.Add(1)
			return Done{ID: item.ID}, nil
		}),
		step.Bind(func(_ context.Context, item Item) (Item, error) {
			now := time.Now()
			p.mu.Lock()
			if before, ok := p.last[item.Chain]; ok && item.Step > 0 {
				p.steps = append(p.steps, now.Sub(before))
			}
			if p.last[item.Chain] = now; item.Step == chainSteps-1 {
				delete(p.last, item.Chain)
			}
			p.mu.Unlock()
			p.calls.Add(1)
			item.Step++
			return item, nil
		}),
		planTask, mapTask, reduceTask,
	}
}

// takeSteps returns the intervals between steps, and clears them.
func (p *handlerTimes) takeSteps() []time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	steps := p.steps
	p.steps = nil
	return steps
}

// recordEnds starts a new record of when the noop handler finishes.
func (p *handlerTimes) recordEnds() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = make(map[int]time.Time)
}

// endOf returns when the noop handler finished for an item.
func (p *handlerTimes) endOf(id int) (time.Time, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, ok := p.ended[id]
	return at, ok
}

// echo does nothing but return a small result.
var echo = sdk.NewTask("bench.echo", func(_ context.Context, item Item) (Done, error) { return Done{ID: item.ID}, nil })

// randomText returns incompressible text, so that a payload takes its nominal size on disk. It is
// generated lazily, because every fanfold command would otherwise pay for it at startup.
var randomText = sync.OnceValue(func() string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	b := make([]byte, 1<<20)
	for i := range b {
		b[i] = letters[rand.IntN(len(letters))]
	}
	return string(b)
})

// randomItem returns an item of random text whose JSON has the given size, up to about 512 KiB.
func randomItem(bytes int) Item {
	const empty = len(`{"id":0,"pad":""}`)
	text := randomText()
	n := min(max(bytes-empty, 0), len(text)/2)
	at := rand.IntN(len(text) - n)
	return Item{Pad: text[at : at+n]}
}
