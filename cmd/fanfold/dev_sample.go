package main

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/sample"
)

// startSample starts the sample workload if --sample is set. stop cancels the workload and waits
// for it to return.
func (a *app) startSample(ctx context.Context, f devFlags, addresses []string) (stop func()) {
	if !f.sample {
		return func() {}
	}
	fmt.Fprintln(a.out, "A sample workload is running. The dashboard's overview leads to its five incidents.")
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := sample.Run(ctx, addresses); err != nil {
			fmt.Fprintf(a.err, "the sample workload has stopped: %v\n", err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
