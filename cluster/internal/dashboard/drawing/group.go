package drawing

import (
	"cmp"
	"math/big"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
)

// No layout makes hundreds of cards readable. In a large job, steps that belong together share a
// card, on which each is a small symbol.
const (
	largeJob    = 30 // steps, above which they are grouped
	minParallel = 4  // steps of the same task and depth that form a group
	maxAbreast  = 10 // other steps of one depth, above which they form a group too
	minSequence = 8  // steps in a row without a branch that form a group
)

// group is the steps on one card.
type group struct {
	nodes    []*jobtree.Node
	sequence bool // each depends on the one before
}

// link is an arrow between two groups. It stands for all dependencies between their steps.
type link struct {
	from, to                    int
	critical, selected, reached bool
}

// groupsOf divides sibling nodes into cards. The result depends on the graph and on what is
// expanded, but not on the states of steps, so it stays the same while a job runs.
func groupsOf(nodes []*jobtree.Node) []group {
	of := map[*jobtree.Node]*group{}
	if len(nodes) > largeJob {
		groupParallel(nodes, of)
		groupSequences(nodes, of)
	}
	var groups []group
	for _, n := range nodes {
		if g := of[n]; g == nil {
			groups = append(groups, group{nodes: []*jobtree.Node{n}})
		} else if g.nodes[0] == n {
			groups = append(groups, *g)
		}
	}
	return groups
}

func groupable(n *jobtree.Node) bool { return !n.Compensation && !n.Open }

// taskOf names what a step or journal entry runs.
func taskOf(n *jobtree.Node) string { return cmp.Or(n.Entry.GetName(), n.Step.GetTask(), n.What()) }

func (g *group) claim(of map[*jobtree.Node]*group) {
	for _, n := range g.nodes {
		of[n] = g
	}
}

// groupParallel groups steps of equal depth. These cannot depend on each other, so the groups form
// no cycle.
func groupParallel(nodes []*jobtree.Node, of map[*jobtree.Node]*group) {
	depths := map[*jobtree.Node]int{}
	layers := make([][]*jobtree.Node, len(nodes))
	for _, n := range nodes {
		for _, before := range n.After {
			depths[n] = max(depths[n], depths[before]+1)
		}
		if groupable(n) {
			layers[depths[n]] = append(layers[depths[n]], n)
		}
	}
	for _, layer := range layers {
		byTask := map[string][]*jobtree.Node{}
		for _, n := range layer {
			byTask[taskOf(n)] = append(byTask[taskOf(n)], n)
		}
		for _, same := range byTask {
			if len(same) >= minParallel {
				(&group{nodes: same}).claim(of)
			}
		}
		if rest := slices.DeleteFunc(layer, func(n *jobtree.Node) bool { return of[n] != nil }); len(rest) > maxAbreast {
			(&group{nodes: rest}).claim(of)
		}
	}
}

// groupSequences groups the long runs of steps in which each is the only link to the next.
func groupSequences(nodes []*jobtree.Node, of map[*jobtree.Node]*group) {
	dependents := map[*jobtree.Node]int{}
	for _, n := range nodes {
		for _, before := range n.After {
			if !n.Compensation { // a compensation appears later, and must not split a run
				dependents[before]++
			}
		}
	}
	runs := map[*jobtree.Node]*group{} // by their last step
	for _, n := range nodes {
		if !groupable(n) || of[n] != nil {
			continue
		}
		run := &group{sequence: true}
		if len(n.After) == 1 && dependents[n.After[0]] == 1 && runs[n.After[0]] != nil {
			run = runs[n.After[0]]
			delete(runs, n.After[0])
		}
		run.nodes, runs[n] = append(run.nodes, n), run
	}
	for _, run := range runs {
		if len(run.nodes) >= minSequence {
			run.claim(of)
		}
	}
}

// linksOf returns the arrows between the groups of some nodes.
func linksOf(nodes []*jobtree.Node, groups []group) (links []link) {
	index := map[*jobtree.Node]int{}
	for i, g := range groups {
		for _, n := range g.nodes {
			index[n] = i
		}
	}
	known := map[[2]int]int{} // positions in links
	eachDependency(nodes, func(before, n *jobtree.Node) {
		ends := [2]int{index[before], index[n]}
		if ends[0] == ends[1] {
			return
		}
		if _, ok := known[ends]; !ok {
			known[ends], links = len(links), append(links, link{from: ends[0], to: ends[1]})
		}
		l := &links[known[ends]]
		l.critical = l.critical || n.Previous == before
		l.selected = l.selected || n.Selected() || before.Selected()
		l.reached = l.reached || n.EndedMS != 0
	})
	return links
}

// eachDependency calls f for the dependencies of nodes, which are in topological order. In a large
// job it leaves out those that follow from others, which would fill the drawing with lines.
func eachDependency(nodes []*jobtree.Node, f func(before, n *jobtree.Node)) {
	position, ancestors := map[*jobtree.Node]int{}, make([]big.Int, len(nodes)) // as bit sets
	for i, n := range nodes {
		position[n] = i
		for _, before := range slices.Backward(n.After) { // only a later dependency can imply an earlier one
			if at, among := position[before]; among && (len(nodes) <= largeJob || ancestors[i].Bit(at) == 0) {
				ancestors[i].Or(&ancestors[i], &ancestors[at]).SetBit(&ancestors[i], at, 1)
				f(before, n)
			}
		}
	}
}
