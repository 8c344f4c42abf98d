// Package orders has helpers that other packages know only by their facts.
package orders

import (
	"context"
	"log"
	"time"

	"app/ids"

	"github.com/fanfold/fanfold/sdk/durable"
)

var Ship = durable.Declare[int, string]("ship")

type Order struct {
	ID     string
	Amount int
}

func New() Order { return Order{ID: ids.Next()} }

func (o *Order) Fill(context.Context) (bool, error) {
	o.ID = "1"
	return true, nil
}

func Reserve(ctx context.Context, o *Order) { durable.Step(ctx, "reserve", o.Fill) }

func Observe(d time.Duration) { log.Print(d.Seconds()) }

func Names(m map[string]int) (names []string) {
	for name := range m {
		names = append(names, name)
	}
	return names
}
