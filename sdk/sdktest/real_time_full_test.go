//go:build full

package sdktest_test

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestRun_ExplainsItsFailures(t *testing.T) {
	const variable = "SDKTEST_FAILURE"
	switch os.Getenv(variable) {
	case "idle connection":
		s, _ := counting(t)
		sdktest.Run(t, getWith(s.Client()), s.URL)
	case "panic":
		sdktest.Run(t, sdk.NewTask("read", dereference), nil)
	case "no handler":
		sdktest.Run(t, sdk.Declare[int, int]("absent"), 1, sdktest.RealTime())
	default:
		var all sync.WaitGroup
		for failure, want := range map[string]string{"idle connection": "sdktest.RealTime()", "panic": ".dereference(", "no handler": "has no handler"} {
			all.Go(func() {
				test := exec.Command(os.Args[0], "-test.run", t.Name(), "-test.timeout", "2m")
				test.Env = append(os.Environ(), variable+"="+failure)
				if out, err := test.CombinedOutput(); err == nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "timed out") {
					t.Errorf("%s: %v: %.2000s", failure, err, out)
				}
			})
		}
		all.Wait()
	}
}
