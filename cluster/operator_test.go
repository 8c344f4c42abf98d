//go:build full

package cluster_test

import (
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/internal/operatortest"
	"github.com/fanfold/fanfold/cluster/internal/operatortest/virtual"
)

var (
	firstSeed = flag.Uint64("operator.first", 1, "the first seed of TestOperator")
	seedCount = flag.Uint64("operator.seeds", 3, "how many seeds TestOperator runs")
)

// TestOperator runs the operator workload in virtual time.
func TestOperator(t *testing.T) {
	for i := range *seedCount {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runPlan(t, operatortest.NewPlan(seed)) })
	}
}

func runPlan(t *testing.T, plan operatortest.Plan) {
	if testing.Short() {
		t.Skip("a plan takes seconds")
	}
	// A goroutine that waits for a mutex stops the bubble's clock, and with it every timeout.
	watchdog := time.AfterFunc(5*time.Minute, func() {
		debug.SetTraceback("all")
		panic(t.Name() + ": virtual time stands still")
	})
	defer watchdog.Stop()
	// Pebble's pools hold channels, which must not reach another bubble. Two collections empty
	// them.
	runtime.GC()
	runtime.GC()
	defer runtime.GC()
	defer runtime.GC()
	config := virtual.Config{
		Seed:            plan.Seed,
		Dir:             t.TempDir(),
		Log:             io.Discard,
		SetRaftListener: cluster.SetRaftListener,
	}
	synctest.Test(t, func(t *testing.T) {
		if os.Getenv("FANFOLD_TEST_LOG") != "" {
			config.Log = t.Output()
		}
		site := virtual.New(config)
		defer site.Close()
		if err := operatortest.Run(t.Context(), plan, site, config.Dir, t.Logf); err != nil {
			t.Error(err)
		}
	})
}
