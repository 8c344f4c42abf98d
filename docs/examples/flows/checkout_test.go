//go:build full

package flows

import (
	"testing"

	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestCheckout_CatchesADeclinedCard(t *testing.T) {
	for total, want := range map[int]bool{20: true, 2000: false} {
		if got := sdktest.Run(t, Checkout, Order{Total: total, Items: []string{"hat"}}); got != want {
			t.Errorf("an order of %d: delivered is %v", total, got)
		}
	}
}
