package main

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// forgetWithin is how long the end of a temporary cluster waits for the store.
const forgetWithin = 10 * time.Second

// forgetter asks a temporary cluster for its id, and returns what to call at its end: without it, the files of its jobs would stay in the store
// for ever, since no other cluster may say that they are gone.
func (a *app) forgetter(ctx context.Context, f devFlags, addresses []string) (forget func()) {
	if f.data != "" || f.keep {
		return func() {}
	}
	ctx, stop := context.WithCancel(ctx)
	named := make(chan string, 1)
	go func() { named <- clusterAt(ctx, addresses) }() // it may not answer yet
	return func() {
		stop()
		id := <-named
		if id == "" {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), forgetWithin)
		defer cancel()
		if err := data.Forget(ctx, id); err != nil {
			fmt.Fprintf(a.err, "files of this cluster's jobs may stay in the store: %v\n", err)
		}
	}
}

// clusterAt is the id of a cluster; "": it has not answered.
func clusterAt(ctx context.Context, addresses []string) string {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses})
	if err != nil {
		return ""
	}
	defer client.Close()
	known, _ := client.KnownJobs(ctx)
	return known.GetClusterId()
}
