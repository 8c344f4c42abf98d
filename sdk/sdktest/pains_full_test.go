//go:build full

package sdktest_test

import (
	"fmt"
	"testing"
	"testing/synctest"
)

func TestPains(t *testing.T) {
	for _, p := range pains {
		t.Run(fmt.Sprintf("%02d %s", p.number, p.rule), func(t *testing.T) { synctest.Test(t, p.row) })
	}
}
