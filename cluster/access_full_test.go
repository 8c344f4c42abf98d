//go:build full

package cluster

import "testing"

func allPairs(routes []route, callers []caller) (cells []cell) {
	for _, r := range routes {
		for _, by := range callers {
			cells = append(cells, cell{by: by, to: r})
		}
	}
	return cells
}

func TestAccess_EveryRouteCallerAndState(t *testing.T) {
	if testing.Short() {
		t.Skip("makes 40,000 calls")
	}
	t.Run("with tokens", func(t *testing.T) { checkEveryState(t, allPairs) })
	t.Run("without tokens", func(t *testing.T) { checkWithoutTokens(t, allPairs) })
}
