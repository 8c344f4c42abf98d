package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/matrix"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
)

// sliceOf returns every Nth cell, starting with the Kth, for a slice written as "K/N". It returns
// all cells if slice is empty.
//
// A seed chooses the nemeses within a cell, but not the order of the nightly tier's cells. So N
// slices cover every workload under every kind of fault, even if each has another seed.
func sliceOf(cells []matrix.Cell, slice string) ([]matrix.Cell, error) {
	if slice == "" {
		return cells, nil
	}
	before, after, _ := strings.Cut(slice, "/")
	k, errK := strconv.Atoi(before)
	n, errN := strconv.Atoi(after)
	if errK != nil || errN != nil || k < 1 || k > n || n > len(cells) {
		return nil, fmt.Errorf("--slice %q is not K/N, with K from 1 to N, and N at most %d", slice, len(cells))
	}
	var chosen []matrix.Cell
	for i := k - 1; i < len(cells); i += n {
		chosen = append(chosen, cells[i])
	}
	return chosen, nil
}

// buildBinaries builds the previous release and the binary with fault injection, if the cells need
// them. Each trial would build its own, but a compiler would then starve the nodes of the trial
// beside it. Errors are left to those trials, which meet them again and report them in their rows.
func buildBinaries(ctx context.Context, cells []matrix.Cell, dir string) {
	needsFaults := false
	upgrades := false
	for _, cell := range cells {
		nemeses, _ := nemesis.Find(cell.Nemeses)
		for _, n := range nemeses {
			needsFaults = needsFaults || n.Inside
			upgrades = upgrades || n.From != ""
		}
	}
	if upgrades {
		_, _ = faultclient.Older(ctx, nemesis.PreviousRelease)
	}
	if needsFaults && !faultclient.Built {
		_, _ = faultclient.Build(ctx, dir, faultclient.Kind{Faults: true})
	}
}
