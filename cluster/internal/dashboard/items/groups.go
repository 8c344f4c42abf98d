package items

import (
	"cmp"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxGroups limits the distinct errors that are counted. The rest are added to the last group.
const maxGroups = 100

// Group is the tasks whose last errors are equal, ignoring numbers, quoted words and addresses.
type Group struct {
	First *apiv1.TaskStatus
	Tasks uint64
	Dead  uint64 // how many of Tasks are dead; the others will be retried
}

// Groups groups failed tasks by error, the most frequent first.
func Groups(tasks []*apiv1.TaskStatus) []Group {
	var g grouping
	for _, t := range tasks {
		if t.GetError() != nil && t.GetState() != "SUCCESS" {
			g.add(t)
		}
	}
	return g.sorted()
}

type grouping struct {
	at  map[string]int
	all []Group
}

func (g *grouping) add(t *apiv1.TaskStatus) {
	if g.at == nil {
		g.at = map[string]int{}
	}
	key := t.GetError().GetType() + " " + pattern(t.GetError().GetMessage())
	i, ok := g.at[key]
	if !ok {
		i = len(g.all)
		if i < maxGroups {
			g.at[key] = i
			g.all = append(g.all, Group{First: t})
		} else {
			i = maxGroups - 1
		}
	}
	g.all[i].Tasks++
	if t.GetState() == "DEAD" {
		g.all[i].Dead++
	}
}

func (g *grouping) sorted() []Group {
	slices.SortStableFunc(g.all, func(a, b Group) int { return cmp.Compare(b.Tasks, a.Tasks) })
	return g.all
}

// pattern masks the words of a message that vary between items.
func pattern(message string) string {
	words := strings.Fields(message)
	for i, w := range words {
		if strings.ContainsAny(w, "0123456789\"'`@") {
			words[i] = "#"
		}
	}
	return strings.Join(words, " ")
}
