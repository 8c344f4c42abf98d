package clustercmd

import (
	"context"
	"sync"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/backupstore"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/proctuning"
)

// followCluster runs a continuous backup until ctx is done.
//
// Its connections follow a change of the secret file by themselves. Its key must too: otherwise it
// would keep working after the old secret is discarded, and write backups that nobody can read.
func followCluster(
	ctx context.Context, a *cli.App, to *backupstore.Repository, from backupstore.Source, f backupFlags,
) error {
	proctuning.SurviveHangups(func(message string) { to.Note("%s", message) })
	follow := func(ctx context.Context) error {
		return (&backupstore.Follower{Repository: to, From: from, Every: f.every, Keep: f.keep}).Run(ctx)
	}
	path := a.Target.SecretFile
	if path == "" || f.keyFile != "" {
		return follow(ctx)
	}
	file, err := secret.Read(path)
	if err != nil {
		return exit.With(exit.Usage, "", err)
	}
	for ctx.Err() == nil && err == nil {
		to.SetKey(file.BackupKey())
		to.Note("secret file loaded: %s; new backups need secret %s, so keep a copy of it elsewhere", file, to.Key.ID())
		unchanged, stop := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() {
			defer stop()
			file = awaitChange(unchanged, path, file, to.Note)
		})
		err = follow(unchanged)
		stop()
		watcher.Wait()
	}
	return err
}

// awaitChange returns the content of a secret file once it differs from current, or current when
// ctx is done.
func awaitChange(ctx context.Context, path string, current *secret.File, note func(string, ...any)) *secret.File {
	warned := false
	for apiclient.Sleep(ctx, secret.ReloadInterval) == nil {
		file, err := secret.Read(path)
		if err == nil && !file.Equal(current) {
			return file
		}
		if err != nil && !warned {
			note("warning: keeping the previous secrets: %v", err)
		}
		warned = err != nil
	}
	return current
}
