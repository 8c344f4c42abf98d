// Package matrix runs the test matrix: many combinations of a workload and nemeses,
// each as one trial.
package matrix

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/workload"
)

// Cell is one trial of the matrix. A cell without nemeses runs in the mode runner.Quiet.
type Cell struct {
	Workload string   `json:"workload"`
	Nemeses  []string `json:"nemeses"`
	LogStore string   `json:"log_store"`       // "wal" or "bolt"
	Proxy    bool     `json:"proxy,omitempty"` // clients and workers are behind a load balancer
	Secure   bool     `json:"secure"`          // the cluster requires certificates and tokens
	Large    bool     `json:"large,omitempty"` // five voters and a non-voter
}

// cell returns a cell whose log store is not chosen yet.
func cell(workload string, nemeses ...string) Cell { return Cell{Workload: workload, Nemeses: nemeses} }

// secure enables TLS and tokens for a cell.
func secure(c Cell) Cell {
	c.Secure = true
	return c
}

func proxied(c Cell) Cell {
	c.Proxy = true
	return c
}

// inBolt makes a cell use --log-store bolt, whatever the seed.
func inBolt(c Cell) Cell {
	c.LogStore = "bolt"
	return c
}

func (c Cell) String() string {
	name := c.Workload + " × " + cmp.Or(strings.Join(c.Nemeses, ","), "nothing")
	if c.Large {
		name += ", five voters and a non-voter"
	}
	if c.Secure {
		name += ", secure"
	}
	if c.Proxy {
		name += ", behind a proxy"
	}
	if c.LogStore == "bolt" {
		name += ", logs in bolt"
	}
	return name
}

// smoke lists the cells that run on every push, within four minutes in total. Those most likely to
// find a bug come first.
var smoke = []Cell{
	cell("submit", "kill-leader", "kill-worker"),
	secure(cell("map-reduce", "kill-leader", "kill-worker")),
	inBolt(cell("sagas", "kill-leader", "kill-worker")),
	proxied(cell("dag", "kill-leader", "pause-leader")),
	cell("lease", "pause-worker"),
	cell("submit", "partition-half", "one-way-in"),
	cell("register", "pause-leader"),
	cell("lease", "upgrade"),
	secure(cell("dag", "upgrade")),
	secure(cell("restore", "rolling-restart")),
	cell("lease", "clock-offset"),
	cell("timers", "clock-jump"),
	cell("snapshot", "kill-one"),
	cell("submit", "disk-hang"),
	cell("snapshot", "kill-all"),
	cell("submit"),
}

// column is a group of related nemeses. A nightly trial picks up to two from one column.
type column struct {
	name    string
	nemeses []string
	useless []string // workloads that skip this column
}

var columns = []column{
	{name: "kill", nemeses: []string{"kill-leader", "kill-one", "kill-all", "kill-worker"}},
	{name: "pause", nemeses: []string{"pause-leader", "pause-one", "pause-worker", "suspend-leader"}},
	{name: "partition", nemeses: []string{"partition-one", "partition-leader", "partition-half"}},
	{name: "odd links", nemeses: []string{"one-way-in", "one-way-out", "bridge", "ring", "flap"}, useless: []string{"timers"}},
	{name: "slow links", nemeses: []string{"slow-net", "throttle", "reset"}, useless: []string{"dag"}},
	{name: "clock", nemeses: []string{"clock-offset", "clock-jump", "clock-freeze"}, useless: []string{"stream", "membership", "snapshot"}},
	{name: "slow disk", nemeses: []string{"disk-slow", "disk-hang"}, useless: []string{"stream"}},
	{name: "bad disk", nemeses: []string{"disk-error", "disk-full", "fsync-fails"}, useless: []string{"register", "lease", "timers", "stream", "membership"}},
	{name: "damage", nemeses: []string{"corrupt-file", "wipe"}},
	{name: "replies", nemeses: []string{"drop-replies"}},
	{name: "transfer", nemeses: []string{"transfer"}},
	{name: "restart", nemeses: []string{"rolling-restart", "restart-worker", "new-ca", "replace"}},
}

// Tiers are the names of the tiers.
var Tiers = []string{"smoke", "nightly", "random"}

// Cells returns the cells of a tier, and the names of those cells or nemeses that this binary does
// not support. The seed determines all random choices.
func Cells(tier string, seed uint64) (cells []Cell, left []string, err error) {
	var workloads, nemeses, upgrades []string
	for _, w := range workload.All() {
		workloads = append(workloads, w.Name)
	}
	for _, n := range nemesis.All() {
		switch {
		case n.From != "":
			upgrades = append(upgrades, n.Name)
		case !n.Namespace && !n.Observed && n.Workload == "":
			nemeses = append(nemeses, n.Name)
		}
	}
	switch tier {
	case "smoke":
		cells, left = only(smoke, workloads, append(nemeses, upgrades...))
	case "nightly":
		cells, left = slices.Concat(nightly(workloads, nemeses, seed), upgraded(), large(nemeses, seed), dedicated()), lacking(nemeses)
	case "random":
		cells = randomTier(workloads, nemeses, seed)
	default:
		err = fmt.Errorf("unknown tier %q: use one of %s", tier, strings.Join(Tiers, ", "))
	}
	r := rand.New(rand.NewPCG(seed, 5<<32))
	for i := range cells {
		cells[i].LogStore = cmp.Or(cells[i].LogStore, "wal")
		if r.IntN(boltOneIn) == 0 {
			cells[i].LogStore = "bolt"
		}
		if tier != "smoke" {
			upgrade := slices.ContainsFunc(cells[i].Nemeses, func(n string) bool { return slices.Contains(upgrades, n) })
			if r.IntN(secureOneIn) == 0 && !upgrade { // upgraded decides for those
				cells[i].Secure = true
			}
		}
	}
	// These come last, so that a seed keeps its choices for the others.
	return append(cells, observed(tier)...), left, err
}

// One in secureOneIn cells uses TLS and tokens. The smoke tier lists its secure cells explicitly.
const secureOneIn = 4

// One in boltOneIn cells uses the bolt log store instead of the default.
const boltOneIn = 4

// only returns the cells whose workload and nemeses exist, and the names of the others.
func only(all []Cell, workloads, nemeses []string) (cells []Cell, left []string) {
	for _, c := range all {
		there := slices.Contains(workloads, c.Workload)
		for _, n := range c.Nemeses {
			there = there && slices.Contains(nemeses, n)
		}
		if there {
			cells = append(cells, c)
		} else {
			left = append(left, c.String())
		}
	}
	return cells, left
}

// lacking returns the names in columns that are not in nemeses.
func lacking(nemeses []string) (left []string) {
	for _, col := range columns {
		for _, n := range col.nemeses {
			if !slices.Contains(nemeses, n) {
				left = append(left, n)
			}
		}
	}
	return left
}

// maxMixedNemeses is the number of nemeses in a cell that mixes all columns.
const maxMixedNemeses = 3

// nightly crosses every workload with every column. A nemesis in no column forms its own.
func nightly(workloads, nemeses []string, seed uint64) (cells []Cell) {
	r := rand.New(rand.NewPCG(seed, 2<<32))
	known := map[string]bool{}
	var all []column
	for _, col := range columns {
		var there []string
		for _, n := range col.nemeses {
			known[n] = true
			if slices.Contains(nemeses, n) {
				there = append(there, n)
			}
		}
		if len(there) > 0 {
			col.nemeses = there
			all = append(all, col)
		}
	}
	for _, n := range nemeses {
		if !known[n] {
			all = append(all, column{name: n, nemeses: []string{n}})
		}
	}
	for _, w := range workloads {
		for _, col := range all {
			if !slices.Contains(col.useless, w) {
				cells = append(cells, cell(w, draw(r, col.nemeses, 2)...))
			}
		}
		cells = append(cells, cell(w, draw(r, nemeses, maxMixedNemeses)...))
		if work, err := workload.Find(w); err == nil && !work.Moves {
			cells = append(cells, cell(w))
		}
	}
	return cells
}

// largeWorkloads check what replication can break: acknowledged writes, reads and snapshots.
var largeWorkloads = []string{"submit", "register", "snapshot"}

// large crosses largeWorkloads with every column, on five voters and a non-voter. Only in such a
// cluster can a deposed leader still have followers.
func large(nemeses []string, seed uint64) []Cell {
	cells := nightly(largeWorkloads, nemeses, seed+1)
	for i := range cells {
		cells[i].Large = true
	}
	return cells
}

// secureUpgrades are the workloads that are upgraded from the previous release with TLS and tokens.
var secureUpgrades = []string{"functions", "files", "map-reduce"}

// upgraded upgrades a cluster from the previous release under each workload that can run there.
func upgraded() (cells []Cell) {
	for _, w := range workload.All() {
		if !w.NoUpgrade {
			c := cell(w.Name, "upgrade")
			c.Secure = slices.Contains(secureUpgrades, w.Name)
			cells = append(cells, c)
		}
	}
	return cells
}

// dedicated runs each nemesis that is made for one workload, with workers that connect directly and
// through a load balancer.
func dedicated() (cells []Cell) {
	for _, n := range nemesis.All() {
		if n.Workload != "" {
			cells = append(cells, cell(n.Workload, n.Name), proxied(cell(n.Workload, n.Name)))
		}
	}
	return cells
}

// observed returns a tier's cells for the nemeses that are aimed at the long-lived clients. The
// nightly tier runs each with clients on every route, behind a load balancer, and with TLS.
func observed(tier string) (cells []Cell) {
	with := func(nemeses ...string) Cell { return Cell{Workload: "submit", Nemeses: nemeses, LogStore: "wal"} }
	switch tier {
	case "smoke": // silence-one takes longer than a run of this tier
		cells = append(cells, secure(with("transfer-idle", "remove-node")))
	case "nightly":
		for _, n := range nemesis.All() {
			if n.Observed {
				cells = append(cells, with(n.Name), proxied(with(n.Name)))
			}
			if n.Observed && !n.Secure {
				cells = append(cells, secure(with(n.Name)))
			}
		}
	}
	return cells
}

// randomCells is the size of the random tier.
const randomCells = 20_000

// randomTier cycles through the workloads, and gives each from 1 to maxMixedNemeses random nemeses.
func randomTier(workloads, nemeses []string, seed uint64) (cells []Cell) {
	r := rand.New(rand.NewPCG(seed, 4<<32))
	for len(cells) < randomCells {
		for _, w := range draw(r, workloads, len(workloads)) {
			cells = append(cells, cell(w, draw(r, nemeses, 1+r.IntN(maxMixedNemeses))...))
		}
	}
	return cells
}

// draw returns up to n random elements of list.
func draw(r *rand.Rand, list []string, n int) []string {
	list = slices.Clone(list)
	r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(n, len(list))]
}

// WithHistory drops the cells that need an older release that cannot be built, and returns their
// names in left. has reports whether a commit is available.
func WithHistory(cells []Cell, has func(commit string) bool) (kept []Cell, left []string) {
	for _, c := range cells {
		if slices.ContainsFunc(nemesis.All(), func(n nemesis.Nemesis) bool {
			return n.From != "" && slices.Contains(c.Nemeses, n.Name) && !has(n.From)
		}) {
			left = append(left, c.String())
		} else {
			kept = append(kept, c)
		}
	}
	return kept, left
}
