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
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

// tokens is the input of a map-reduce job. The job generates N unique tokens, and the reduce must
// see each once.
type tokens struct {
	Job string `json:"job"`
	N   int    `json:"n"`
}

var (
	planTokens = sdk.NewTask("chaos.tokens", func(_ context.Context, in tokens) ([]string, error) {
		all := make([]string, in.N)
		for i := range all {
			all[i] = in.Job + "/" + strconv.Itoa(i)
		}
		return all, nil
	}, tokenPolicy)
	mapToken = sdk.NewTask("chaos.map", func(ctx context.Context, token string) ([]string, error) {
		if !wait.UpTo(ctx, 20*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
		if rand.IntN(20) == 0 {
			return nil, fmt.Errorf("token %s: injected failure", token)
		}
		return []string{token}, nil
	}, tokenPolicy)
	reduceTokens = sdk.NewTask("chaos.reduce", func(_ context.Context, parts [][]string) ([]string, error) {
		return slices.Concat(parts...), nil
	}, tokenPolicy)
	tokenPolicy = sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1000, First: 20 * time.Millisecond, Cap: 200 * time.Millisecond, CrashLimit: 1000})

	mapReduce = sdk.NewWorkflow("chaos.mapreduce", func(in sdk.Ref[tokens]) sdk.Ref[[]string] {
		return sdk.Fold(sdk.Each(sdk.Then(in, planTokens), mapToken), reduceTokens, sdk.FanIn(4))
	})
)

func init() {
	register(Workload{
		Name:   "map-reduce",
		About:  "jobs with 20 to 200 mappers and a tree of reducers; 5% of attempts fail, and every token must be counted once",
		Units:  func(string) []sdk.Registrable { return []sdk.Registrable{planTokens, mapToken, reduceTokens} },
		Run:    runMapReduce,
		Settle: settleMapReduce,
		Check:  checkMapReduce,
	})
}

func runMapReduce(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		key = fmt.Sprintf("%s-%d", key, 20+r.IntN(181))
		runJob(ctx, l, client, key, mapReduce, tokensOf(key))
	})
	return nil
}

// tokensOf parses the number of tokens from a key, so that the checker knows it too.
func tokensOf(key string) tokens {
	n, err := strconv.Atoi(key[strings.LastIndexByte(key, '-')+1:])
	if err != nil {
		panic(err) // this package generates all keys
	}
	return tokens{Job: key, N: n}
}

func settleMapReduce(ctx context.Context, l *Load) error {
	return awaitAll(l, func(id string) error {
		_, err := l.Do("settle", "await", id, "", func() (string, error) {
			out, err := mapReduce.Attach(l.Client, id).Await(ctx)
			return fmt.Sprint(out), err
		})
		return err
	})
}

// checkMapReduce compares every result with the tokens of its job.
func checkMapReduce(e *evidence.Evidence) []evidence.Verdict {
	exact := evidence.Verdict{ID: "D3", Rule: "a reduce receives exactly one result from each mapper"}
	keys := keysByJob(e)
	for _, op := range e.Ops {
		if op.Kind != "await" || op.Outcome != history.OK {
			continue
		}
		exact.Count++
		in := tokensOf(keys[op.Key])
		got := strings.Fields(strings.Trim(op.Value, "[]"))
		times := map[string]int{}
		for _, token := range got {
			times[token]++
		}
		for i := range in.N {
			if token := in.Job + "/" + strconv.Itoa(i); times[token] != 1 {
				exact.Violate(fmt.Sprintf("job %s: token %s was counted %d times", op.Key, token, times[token]))
			}
		}
		if len(got) != in.N {
			exact.Violate(fmt.Sprintf("job %s: %d tokens were reduced, expected %d", op.Key, len(got), in.N))
		}
	}
	return []evidence.Verdict{exact}
}
