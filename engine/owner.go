package engine

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// owner identifies the worker of a session. Session IDs count from 1 in every cluster, so after a
// restore, or a restart of a temporary cluster, a worker's old ID may be that of another worker.
// Resuming it would disconnect that worker and take its tasks. The zero owner is not compared.
type owner [sha256.Size]byte

func ownerOf(namespace, worker string, queues []string, kinds []*fsmpb.TaskKind) owner {
	var names []string
	for _, q := range queues {
		names = append(names, "queue "+q)
	}
	for _, k := range kinds {
		names = append(names, "task "+k.GetName())
	}
	slices.Sort(names)
	return sha256.Sum256([]byte(strings.Join(append(names, namespace, worker), "\n")))
}
