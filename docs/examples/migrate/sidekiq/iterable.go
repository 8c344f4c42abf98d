package sidekiq

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
)

// Reindex is an IterableJob. After an interruption, it resumes after the last user that it indexed.
var Reindex = sdk.NewTask("reindex", func(ctx context.Context, users []int) (int, error) {
	done := 0
	if _, err := sdk.Saved(ctx, &done); err != nil {
		return 0, err
	}
	for ; done < len(users); done++ {
		if err := index(users[done]); err != nil {
			return 0, err
		}
		if err := sdk.Save(ctx, done+1); err != nil {
			return 0, err
		}
	}
	return done, nil
})

var index = func(user int) error { return nil }
