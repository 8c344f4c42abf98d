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

// forgetWithin is how long the end of a temporary cluster waits for the store.
const forgetWithin = 10 * time.Second

// forgetCluster tells the store that the cluster in a folder is about to be removed. The files of its jobs would stay for ever, since no other
// cluster may say that these are gone.
func (a *app) forgetCluster(dir string) {
	ctx, cancel := context.WithTimeout(context.Background(), forgetWithin)
	defer cancel()
	for _, node := range []string{".", "n1"} { // the only one, or the first of several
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
