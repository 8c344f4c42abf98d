// Package library stands for a dependency in another module.
package library

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"iter"
	"net/http"
	"os"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

type Client struct {
	region  string
	created time.Time
	samples []time.Duration
}

func NewClient() *Client { return &Client{region: os.Getenv("REGION"), created: time.Now()} }

func (c *Client) Cached(key string) string {
	if time.Since(c.created) > time.Hour {
		time.Sleep(time.Millisecond)
		return ""
	}
	return key
}

func (c *Client) Timing(d time.Duration) { c.samples = append(c.samples, d) }

func (c *Client) Fetch(url string) error {
	_, err := http.Get(url)
	return err
}

func NewID() string {
	b := make([]byte, 8)
	rand.Read(b)
	return hex.EncodeToString(b)
}

func Do(ctx context.Context, name string, fn func() error) error {
	_, err := durable.Step(ctx, name, func(context.Context) (bool, error) { return true, fn() })
	return err
}

func Define(name string, body func() string) *sdk.Task[int, string] {
	return durable.Define(name, func(context.Context, int) (string, error) { return body(), nil })
}

func Pages() iter.Seq[error] {
	return func(yield func(error) bool) {
		_, err := http.Get("")
		yield(err)
	}
}

func Polls() iter.Seq[int] {
	return func(yield func(int) bool) {
		time.Sleep(time.Millisecond)
		yield(1)
	}
}

func NewTask(name string, handler func(context.Context)) *sdk.Task[int, int] {
	return sdk.NewTask(name, func(ctx context.Context, _ int) (int, error) {
		handler(ctx)
		return 0, nil
	})
}
