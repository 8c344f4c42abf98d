package apiclient

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// changingNode breaks its first stream after "0123", and has another value in the second.
type changingNode struct {
	node
	broken bool
	second string
}

func (n *changingNode) ReadValue(
	_ context.Context, _ *connect.Request[apiv1.ReadValueRequest], out *connect.ServerStream[apiv1.ReadValueResponse],
) error {
	if n.broken {
		return out.Send(&apiv1.ReadValueResponse{Data: []byte(n.second)})
	}
	n.broken = true
	_ = out.Send(&apiv1.ReadValueResponse{Data: []byte("0123")})
	return connect.NewError(connect.CodeUnavailable, errors.New("the stream broke"))
}

func TestReadValue_DoesNotJoinTwoValues(t *testing.T) {
	for second, changed := range map[string]bool{"0123456789": false, "abcdefghij": true, "012": true} {
		synctest.Test(t, func(t *testing.T) {
			network := pipenet.New()
			defer time.Sleep(time.Second) // net/http lingers on a connection whose request was cut off
			defer network.Close()
			listener, err := network.Listen("a:1")
			if err != nil {
				t.Fatal(err)
			}
			_, handler := apiv1connect.NewFanfoldHandler(&changingNode{second: second})
			go http.Serve(listener, handler)
			c := New([]string{"a:1"})
			defer c.Close()
			c.http.By.Transport = &http.Transport{DialContext: network.Dialer("cli")}
			var b strings.Builder
			err = c.ReadValue(t.Context(), &b, new(apiv1.ReadValueRequest))
			if (err != nil) != changed || (!changed && b.String() != second) {
				t.Errorf("with %q in the second stream: got %q, %v", second, b.String(), err)
			}
		})
	}
}
