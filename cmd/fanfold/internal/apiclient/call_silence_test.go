package apiclient

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// addingNode responds to AddNode with its name, after a delay.
type addingNode struct {
	node
	delay time.Duration
}

func (n *addingNode) AddNode(ctx context.Context, _ *apiv1.AddNodeRequest) (*apiv1.AddNodeResponse, error) {
	return &apiv1.AddNodeResponse{ClusterId: n.address}, Sleep(ctx, n.delay)
}

func TestCall_ASlowCallLeavesOnlyASilentNode(t *testing.T) {
	for _, test := range []struct {
		silent bool
		by     string
		within time.Duration
	}{
		{silent: false, by: "slow:1", within: 6 * time.Minute},
		{silent: true, by: "quick:1", within: 16 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := pipenet.New()
			defer time.Sleep(time.Second) // net/http lingers on a connection whose request was cut off
			defer network.Close()
			for address, delay := range map[string]time.Duration{"slow:1": 5 * time.Minute, "quick:1": 0} {
				listener, err := network.Listen(address)
				if err != nil {
					t.Fatal(err)
				}
				_, handler := apiv1connect.NewFanfoldHandler(&addingNode{address: address, delay: delay})
				go http.Serve(listener, handler)
			}
			c := New([]string{"slow:1", "quick:1"})
			defer c.Close()
			c.http.By.Transport = &http.Transport{DialContext: network.Dialer("cli")}
			c.preferred.Store(1)
			if test.silent {
				time.AfterFunc(time.Second, func() { network.Cut("cli", "slow") })
			}
			ctx, cancel := context.WithTimeout(t.Context(), test.within)
			defer cancel()
			res, err := Call(ctx, c, apiv1connect.FanfoldClient.AddNode, &apiv1.AddNodeRequest{})
			if res.GetClusterId() != test.by {
				t.Errorf("%+v: answered by %q: %v", test, res.GetClusterId(), err)
			}
		})
	}
}
