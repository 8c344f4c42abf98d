package recipes

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Migrate must not run twice at once for a database.
var Migrate = sdk.Declare[string, string]("migrate")

// Deploy holds the lock of its database only while it migrates.
var Deploy = durable.Define("deploy", func(ctx context.Context, database string) (string, error) {
	lock := sdk.Unique(sdk.UniqueConfig{Key: database, OnConflict: sdk.Wait, SharedScope: "databases"})
	return durable.Call(ctx, Migrate, database, lock)
})

func migrateInOrder(ctx context.Context, client *sdk.Client, database string) (*sdk.Job[string], error) {
	return Migrate.Submit(ctx, client, database,
		sdk.Unique(sdk.UniqueConfig{Key: database, OnConflict: sdk.Wait, SharedScope: "databases"}))
}
