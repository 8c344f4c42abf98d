package runcmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	chaos "github.com/fanfold/fanfold/jepsen-lite/cli"
)

// checkChaos rejects flags that cannot be combined with --chaos.
func (f devFlags) checkChaos() error {
	switch {
	case !f.chaos:
		return nil
	case f.demo:
		return exit.Usagef("--chaos cannot be used with --demo")
	case f.nodes == 1:
		return exit.Usagef("--chaos requires --nodes 3 or 5")
	case f.raft != "":
		return exit.Usagef("--raft cannot be used with --chaos, which uses consecutive ports from --api")
	}
	_, err := f.chaosAddresses()
	return err
}

// chaosAddresses returns the API and Raft address of each node. There is no fallback to other
// ports: the user's application is configured with these.
func (f devFlags) chaosAddresses() (addresses []string, err error) {
	host, port, _ := net.SplitHostPort(cmp.Or(f.api, cluster.DefaultAPIAddress))
	first, err := strconv.Atoi(port)
	if err != nil || first < 1 || first+2*f.nodes > 1<<16 {
		return nil, exit.Usagef("invalid --api %q: --chaos needs %d consecutive ports", f.api, 2*f.nodes)
	}
	for i := range 2 * f.nodes {
		address := net.JoinHostPort(host, strconv.Itoa(first+i))
		if !child.Free(address) {
			return nil, exit.With(exit.Conflict, "free the port, or choose another first port with --api",
				fmt.Errorf("cannot listen on %s; --chaos needs ports %d to %d", address, first, first+2*f.nodes-1))
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// devChaos runs a cluster under faults until it is interrupted, and prints the report.
func devChaos(ctx context.Context, a *cli.App, f devFlags, dir string) error {
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return exit.With(exit.Conflict, "choose another --data directory",
			fmt.Errorf("--chaos needs an empty directory, but %s is not empty", dir))
	}
	addresses, err := f.chaosAddresses()
	if err != nil {
		return err
	}
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	report, err := chaos.RunDev(ctx, chaos.DevConfig{
		Dir: dir, Addresses: addresses, Command: []string{executable, "chaos"}, Seed: f.seed,
		Note: a.Note, Insecure: f.insecure,
		Ready: func(api []string) {
			fmt.Fprintf(a.Out,
				"%d nodes are running under faults with seed %d; their data and logs are in %s\n", f.nodes, f.seed, dir)
			fmt.Fprintf(a.Out, "Start your workers and clients with:\n  FANFOLD_ADDR=%s\n", strings.Join(api, ","))
			fmt.Fprintf(a.Out, "Dashboard: http://%s/\nPress Ctrl-C to stop and see the report.\n", api[0])
			if f.open {
				openBrowser(a, "http://"+api[0]+"/")
			}
		},
	})
	if err != nil {
		return err
	}
	report.Print(a.Out)
	return exitOnViolation(report.Err(), dir)
}

func exitOnViolation(err error, dir string) error {
	if err == nil {
		return nil
	}
	return exit.With(exit.Failure, "this is a bug in Fanfold: report it with the contents of "+dir, err)
}
