package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
)

// blobTask returns its input. Both stay in the state, which makes it large.
var blobTask = sdk.NewTask("chaos.blob", func(_ context.Context, in string) (string, error) { return in, nil },
	sdk.Retry(sdk.RetryPolicy{MaxAttempts: 100, First: 50 * time.Millisecond, Cap: 500 * time.Millisecond, CrashLimit: 100}))

// The snapshot workload keeps the log so short that a briefly absent follower needs a snapshot.
func init() {
	register(Workload{
		Name:     "snapshot",
		About:    "jobs of up to 16 KB on nodes that keep only 20 log entries, so that a lagging node needs a snapshot",
		Units:    func(string) []sdk.Registrable { return []sdk.Registrable{blobTask} },
		NodeArgs: []string{"--snapshot-threshold", "50", "--snapshot-interval", "100ms", "--trailing-logs", "20"},
		Hashes:   true,
		Run:      runSnapshot,
		Settle:   settleSnapshot,
		Check:    checkSnapshot,
		Weak:     weakSnapshot,
	})
}

const (
	minBlob = 16
	maxBlob = 16 << 10
)

// blob returns a job's input: its key, repeated up to the length that the key ends with.
func blob(key string) string {
	n, err := strconv.Atoi(key[strings.LastIndexByte(key, '-')+1:])
	if err != nil {
		panic(err) // this file generates all keys
	}
	return strings.Repeat(key+" ", n/len(key)+1)[:n]
}

func runSnapshot(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		size := minBlob + r.IntN(1024)
		if r.IntN(8) == 0 {
			size = minBlob + r.IntN(maxBlob)
		}
		key = fmt.Sprintf("%s-%d", key, size)
		runJob(ctx, l, client, key, blobTask, blob(key))
	})
	return nil
}

func settleSnapshot(ctx context.Context, l *Load) error {
	const key = "settle-0-100"
	return settleTask(ctx, l, blobTask, key, blob(key))
}

func checkSnapshot(e *evidence.Evidence) []evidence.Verdict {
	right := evidence.Verdict{ID: "S2", Rule: "every result that a client received is correct"}
	sent := evidence.Verdict{ID: "X4", Rule: "a snapshot is installed completely or not at all", Count: e.Output.Installed()}
	keys := keysByJob(e)
	for _, op := range e.Ops {
		if op.Kind != "await" || op.Outcome != history.OK {
			continue
		}
		right.Count++
		if op.Value != blob(keys[op.Key]) {
			right.Violate(fmt.Sprintf("job %s with key %s returned %d bytes that differ from its input, at %v", op.Key, keys[op.Key], len(op.Value), op.End))
		}
	}
	for id, hash := range e.Final {
		if want := e.Ledger.Hashes[e.FinalIndex]; e.Output.Installs[id] > 0 && hash != want {
			sent.Violate(fmt.Sprintf("node %s installed %d snapshots and has the final hash %s; the replay has %s", id, e.Output.Installs[id], hash, want))
		}
	}
	return []evidence.Verdict{right, sent}
}

// absences lists the nemeses that make a node fall behind the others.
var absences = []string{"kill-leader", "kill-one", "pause-leader", "partition-one", "partition-half", "partition-leader"}

func weakSnapshot(e *evidence.Evidence) []string {
	away := slices.ContainsFunc(e.Faults, func(f evidence.Fault) bool { return slices.Contains(absences, f.Nemesis) })
	if away && e.Output.Installed() == 0 {
		return []string{"no node needed a snapshot after its fault: increase --clients or --time"}
	}
	return nil
}
