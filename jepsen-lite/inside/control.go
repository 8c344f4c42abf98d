package inside

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// Path is the URL path at which a node accepts an Order as JSON. The node replies with its Effects.
const Path = "/order"

// Give sends an order to the node at address and returns the node's effects so far. It retries
// until ctx is done, because a node that has just started may not be listening yet.
func Give(ctx context.Context, address string, o Order) (Effects, error) {
	body, err := json.Marshal(o)
	if err != nil {
		return Effects{}, err
	}
	return call(ctx, http.MethodPost, address, body)
}

// Ask returns a node's effects so far.
func Ask(ctx context.Context, address string) (Effects, error) {
	return call(ctx, http.MethodGet, address, nil)
}

func call(ctx context.Context, method, address string, body []byte) (e Effects, err error) {
	for {
		if e, err = once(ctx, method, address, body); err == nil {
			return e, nil
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return e, fmt.Errorf("the node does not take orders at %s: %w", address, err)
		}
	}
}

func once(ctx context.Context, method, address string, body []byte) (e Effects, err error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+Path, bytes.NewReader(body))
	if err != nil {
		return e, err
	}
	request.Close = true // a pooled connection to a killed node would still look usable
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return e, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 1<<10))
		return e, fmt.Errorf("%s: %s", response.Status, text)
	}
	return e, json.NewDecoder(response.Body).Decode(&e)
}
