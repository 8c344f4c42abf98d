// Command soak runs three nodes under a steady mix of features, kills the leader at intervals, and
// checks that disk use, memory, goroutines and latency do not grow. One node is never restarted.
//
//	go build -o fanfold ./cmd/fanfold
//	go run ./jepsen-lite/soak --binary ./fanfold --out soak-run
//
// It writes samples.jsonl as it goes, and soak.svg at the end. It exits with 1 if a check fails.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

type config struct {
	binary, out string
	duration    time.Duration
	rate        int
	killEvery   time.Duration
	port        int
	throttle    bool
	note        string
}

func main() {
	var c config
	flag.StringVar(&c.binary, "binary", "fanfold", "the fanfold binary")
	flag.StringVar(&c.out, "out", "", "new directory for the nodes, the samples and the plot (required)")
	flag.DurationVar(&c.duration, "duration", time.Hour, "length of the load; its second sixth is compared with its last")
	flag.IntVar(&c.rate, "rate", 1000, "jobs submitted per second, a multiple of 100")
	flag.DurationVar(&c.killEvery, "kill-every", 5*time.Minute, "interval between kills of the leader")
	flag.IntVar(&c.port, "port", 0, "first of six loopback ports (default: any free ones)")
	flag.BoolVar(&c.throttle, "throttle", false, "let the leader throttle the busier namespace, whose delay of up to 2 s then dominates the latency")
	flag.StringVar(&c.note, "note", "", "text below the plot, such as the hardware")
	redraw := flag.Bool("redraw", false, "only compare and plot the samples in --out again")
	flag.Parse()
	if c.out == "" || c.rate < roundJobs || c.rate%roundJobs != 0 || c.rate > 100_000 || c.duration < time.Minute || c.killEvery < 10*time.Second {
		fmt.Fprintln(os.Stderr, "soak needs --out, a --rate from 100 to 100000 in steps of 100, a --duration of at least 1m and a --kill-every of at least 10s")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	if !*redraw {
		err = run(ctx, c)
	}
	err = errors.Join(err, report(c))
	if err != nil {
		fmt.Fprintf(os.Stderr, "FAILED:\n%v\n", err)
		os.Exit(1)
	}
	fmt.Println("PASSED")
}

// report judges and plots the samples on disk.
func report(c config) error {
	samples, err := readSamples(filepath.Join(c.out, samplesFile))
	if err != nil {
		return err
	}
	trends, verdict := judge(samples, c.duration, c.rate)
	for _, t := range trends {
		fmt.Println(t)
	}
	return errors.Join(verdict, os.WriteFile(filepath.Join(c.out, "soak.svg"), []byte(figure(c, samples).SVG()), 0o644))
}
