package apiclient

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// changingNode breaks its first 30 streams after "0123", and then has a second value.
type changingNode struct {
	node
	breaks int
	second string
}

func (n *changingNode) ReadValue(
	_ context.Context, _ *apiv1.ReadValueRequest, out *connect.ServerStream[apiv1.ReadValueResponse],
) error {
	if n.breaks == 30 {
		return out.Send(&apiv1.ReadValueResponse{Data: []byte(n.second)})
	}
	n.breaks++
	_ = out.Send(&apiv1.ReadValueResponse{Data: []byte("0123")})
	return connect.NewError(connect.CodeUnavailable, errors.New("the stream broke"))
}

// stuckNode never gets beyond "0123". Its streams break there, or stall.
type stuckNode struct {
	node
	stalls bool
}

func (n *stuckNode) ReadValue(
	ctx context.Context, _ *apiv1.ReadValueRequest, out *connect.ServerStream[apiv1.ReadValueResponse],
) error {
	_ = out.Send(&apiv1.ReadValueResponse{Data: []byte("0123")})
	if n.stalls {
		<-ctx.Done()
	}
	return connect.NewError(connect.CodeUnavailable, errors.New("the stream broke"))
}

// readValue reads a value, with a deadline of an hour.
func readValue(t *testing.T, c *Client) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	var b strings.Builder
	err := c.ReadValue(ctx, &b, new(apiv1.ReadValueRequest))
	return b.String(), err
}

func TestReadValue_DoesNotJoinTwoValues(t *testing.T) {
	for second, changed := range map[string]bool{"0123456789": false, "abcdefghij": true, "012": true} {
		withNode(t, &changingNode{second: second}, func(t *testing.T, c *Client) {
			got, err := readValue(t, c)
			if (err != nil) != changed || (!changed && got != second) {
				t.Errorf("with %q in the second stream: got %q, %v", second, got, err)
			}
		})
	}
}

func TestReadValue_GivesUpWithoutProgress(t *testing.T) {
	for _, stalls := range []bool{true, false} {
		withNode(t, &stuckNode{stalls: stalls}, func(t *testing.T, c *Client) {
			if _, err := readValue(t, c); !strings.Contains(err.Error(), "no progress") {
				t.Errorf("stalls is %t: %v", stalls, err)
			}
		})
	}
}
