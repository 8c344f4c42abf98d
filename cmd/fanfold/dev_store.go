package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
)

// forgetTimeout limits how long the shutdown of a temporary cluster waits for the data store.
const forgetWithin = 10 * time.Second

// forgetCluster tells the data store that the cluster in dir is about to be deleted. Its job files
// would otherwise stay forever, because no other cluster may release them.
func (a *app) forgetCluster(dir string) {
	ctx, cancel := context.WithTimeout(context.Background(), forgetWithin)
	defer cancel()
	for _, node := range []string{".", "n1"} { // a single node, or the first of several
		var identity struct{ Cluster string }
		doc, err := os.ReadFile(filepath.Join(dir, node, "node.json"))
		if err != nil || json.Unmarshal(doc, &identity) != nil {
			continue
		}
		if err := data.Forget(ctx, identity.Cluster); err != nil {
			fmt.Fprintf(a.err, "could not remove this cluster's job files from the data store: %v\n", err)
		}
	}
}
