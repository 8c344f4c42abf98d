// Durablevet reports code in durable functions that behaves differently in a replay.
//
//	go tool durablevet ./...
//	go vet -vettool="$(go tool -n durablevet)" ./...
//
// The guide is docs/guides/functions.md.
package main

import (
	"golang.org/x/tools/go/analysis/singlechecker"

	"github.com/fanfold/fanfold/sdk/durablevet"
)

func main() {
	singlechecker.Main(durablevet.Analyzer)
}
