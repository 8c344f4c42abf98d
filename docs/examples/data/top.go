package main

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk/data"
)

// largest is ORDER BY total DESC.
type largest struct {
	Total float64 `fanfold:"desc"`
}

// TopOrders has the three largest orders of each customer.
var TopOrders = data.FirstN("top-orders", 3, func(_ context.Context, o Order, emit func(int, Order)) error {
	if o.Total < 0 {
		return data.Reject(fmt.Errorf("negative total %v", o.Total))
	}
	emit(o.Customer, o)
	return nil
}, func(o Order) largest { return largest{o.Total} })
