// Package silent has correct code that resembles a mistake. It must get no report.
package silent

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"time"

	"app/flows"
	"app/orders"

	"example.com/library"
	"github.com/google/uuid"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

type logger interface {
	Info(...any)
	With(...any) logger
}

type service struct {
	log   logger
	clock interface{ Now() time.Time }
	now   func() time.Time
}

type stopwatch struct{ start time.Time }

func startWatch() stopwatch { return stopwatch{start: time.Now()} }

func (s stopwatch) stop() { orders.Observe(time.Since(s.start)) }

func (s *service) track() func() {
	start := time.Now()
	return func() { s.log.Info(time.Since(start)) }
}

type printer struct{ out io.Writer }

func (p *printer) print(text string) {
	fmt.Fprintln(p.out, time.Now(), text)
	json.NewEncoder(p.out).Encode(time.Now())
}

type histogram struct {
	mu    sync.Mutex
	total time.Duration
}

func (h *histogram) observe(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total += d
}

func ownTelemetry(ctx context.Context, p *printer, h *histogram) {
	start := time.Now()
	durable.Sleep(ctx, time.Hour)
	p.print("done")
	h.observe(time.Since(start))
}

var lastRun time.Time

func (s *service) logging(ctx context.Context, metrics *library.Client) error {
	start := time.Now()
	defer func() { log.Print(time.Since(start)) }()
	defer startWatch().stop()
	defer s.track()()
	s.log.With("request", uuid.New()).Info("done", time.Since(start))
	sdk.Log(ctx).Info("done", slog.Duration("took", time.Since(start)))
	fmt.Fprintln(os.Stderr, fmt.Sprintf("%.1f", time.Since(start).Seconds()))
	orders.Observe(time.Since(start))
	metrics.Timing(time.Since(start))
	lastRun = time.Now()
	if took := time.Since(start); took > time.Second {
		s.log.Info("slow")
	} else if os.Getenv("DEBUG") != "" {
		orders.Observe(took)
	}
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("after %v: %w", time.Since(start), err)
	}
	ctx, cancel := context.WithDeadline(ctx, time.Now().Add(time.Minute))
	defer cancel()
	_, err = durable.Step(ctx, "work", func(context.Context) (int, error) {
		log.Print(host, start)
		return 0, nil
	})
	return err
}

func fetch(context.Context) (string, error) {
	time.Sleep(time.Second)
	_, err := http.Get(os.Getenv("URL"))
	return uuid.NewString(), err
}

func steps(ctx context.Context) {
	durable.Step(ctx, "function", fetch)
	durable.StepWith(ctx, "literal", func(ctx context.Context) (string, error) {
		go fetch(ctx)
		return sdk.Key(ctx), nil
	})
	durable.Ask(ctx, "ask", sdk.Link[bool]{}, func(context.Context, string) error { return os.Remove("x") })
	library.Do(ctx, "wrapper", func() error { return os.Remove("x") })
	_ = func() { os.Remove("never called") }
	flows.Use(ctx, durable.Now(ctx).Add(time.Hour))
}

var task = sdk.NewTask("task", func(ctx context.Context, _ int) (string, error) { return fetch(ctx) })

var bound = sdk.Declare[int, string]("plain").Bind(func(ctx context.Context, _ int) (string, error) {
	return fetch(ctx)
})

var Clock = time.Now

func (s *service) unresolved(ctx context.Context, fake func() time.Time) {
	now := time.Now
	if fake != nil {
		now = fake
	}
	flows.Use(ctx, []time.Time{now(), s.now(), s.clock.Now(), Clock()})
}

var once sync.Once

func local(ctx context.Context, results chan int, seed uint64) {
	once.Do(func() { os.ReadFile("configuration") })
	go func() { time.Sleep(time.Second) }()
	select {
	case <-results:
	case <-ctx.Done():
	}
	flows.Use(ctx, rand.New(rand.NewPCG(seed, 0)).IntN(6))
	flows.Use(ctx, uuid.NewSHA1(uuid.Nil, []byte(sdk.Info(ctx).Job)))
	flows.Use(ctx, library.NewClient().Cached("key"))
}
