package httpapi

import (
	"context"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestSubmitError_SaysWhetherARepeatIsSafe(t *testing.T) {
	for key, want := range map[string]string{"": "the request had no key", "k": "repeat the request"} {
		err := submitError(&apiv1.Job{Id: "J", Key: key}, infoOf(context.Canceled))
		if !strings.Contains(err.Error(), "job J may exist: "+want) {
			t.Errorf("key %q: %v", key, err)
		}
	}
}
