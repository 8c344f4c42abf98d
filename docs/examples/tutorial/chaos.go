package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

func init() {
	commands["load"] = load
	commands["check"] = check
}

// load places ten orders a second, concurrently, as a web server would.
func load(ctx context.Context, client *sdk.Client) error {
	var orders sync.WaitGroup
	for order := 1; ctx.Err() == nil; order++ {
		workflow := []sdk.Submittable[int, string]{checkout, preorder}[order%2]
		orders.Go(func() {
			key := sdk.JobKey(fmt.Sprint("order/", order))
			_, err := workflow.Submit(context.WithoutCancel(ctx), client, order, key)
			if err := errors.Join(err, request("order", order, "")); err != nil {
				log.Fatal(err)
			}
		})
		time.Sleep(100 * time.Millisecond)
	}
	orders.Wait()
	return nil
}

// check requires one payment and one parcel for each order.
func check(context.Context, *sdk.Client) error {
	count := func(kind string, order int) int {
		files, _ := filepath.Glob(filepath.Join(records, fmt.Sprintf("%s.%d.*", kind, order)))
		return len(files)
	}
	orders, _ := filepath.Glob(filepath.Join(records, "order.*"))
	if len(orders) == 0 {
		return fmt.Errorf("no orders in %q", records)
	}
	var wrong []error
	for order := 1; order <= len(orders); order++ {
		if payments, parcels := count("payment", order), count("parcel", order); payments != 1 || parcels != 1 {
			wrong = append(wrong, fmt.Errorf("order %d: payments=%d parcels=%d", order, payments, parcels))
		}
	}
	return errors.Join(wrong...)
}
