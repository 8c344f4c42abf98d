package sdk

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	maxInline = 256 << 10 // largest value sent within a message; also the chunk size
	maxValue  = 64 << 20
)

// value returns a document in its API form: inline, or uploaded as a blob if it is large. result
// marks it as a task's result.
func (c *Client) value(ctx context.Context, doc []byte, result bool) (*apiv1.Value, error) {
	switch {
	case len(doc) <= maxInline:
		return &apiv1.Value{Inline: doc}, nil
	case len(doc) > maxValue:
		return nil, fmt.Errorf("%w: the value has %d bytes, the limit is %d; pass a reference to it", ErrTooLarge, len(doc), maxValue)
	}
	blob, err := c.upload(ctx, doc, result)
	if err != nil {
		return nil, err
	}
	return &apiv1.Value{Blob: blob}, nil
}

// upload sends a document in chunks, in order. Nodes accept a duplicate chunk, so each call can be
// retried.
func (c *Client) upload(ctx context.Context, doc []byte, result bool) (*apiv1.Blob, error) {
	id := make([]byte, 16)
	rand.Read(id)
	blob := &apiv1.Blob{Id: id, Size: uint64(len(doc))}
	sums := sha256.New()
	for i := 0; len(doc) > 0; i++ {
		n := min(len(doc), maxInline)
		chunk := doc[:n]
		doc = doc[n:]
		err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			req := connect.NewRequest(&apiv1.PutChunkRequest{Blob: id, Index: uint32(i), Data: chunk, Result: result})
			req.Header().Set(wire.NamespaceHeader, c.cfg.Namespace)
			_, err := api.PutChunk(ctx, req)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("upload: %w", err)
		}
		sum := sha256.Sum256(chunk)
		sums.Write(sum[:])
	}
	blob.Sha256 = sums.Sum(nil)
	return blob, nil
}

// read streams a stored value into w. Values are immutable, so a broken stream is restarted and the
// bytes already written are skipped.
func (c *Client) read(ctx context.Context, what *apiv1.ReadValueRequest, w io.Writer) error {
	what.Namespace = c.cfg.Namespace
	written := 0
	var failed error // ends the call without a retry
	err := c.retry(ctx, callOptions{}, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // ends the stream on an early return
		stream, err := api.ReadValue(ctx, connect.NewRequest(what))
		if err != nil {
			return err
		}
		defer stream.Close()
		skip := written
		for stream.Receive() {
			data := stream.Msg().Data
			n := min(skip, len(data))
			skip -= n
			if len(data) == n {
				continue
			}
			if _, failed = w.Write(data[n:]); failed != nil {
				return nil
			}
			written += len(data) - n
		}
		if what.Partial && written > 0 { // cannot resume: results may have been inserted since
			failed = stream.Err()
			return nil
		}
		return stream.Err()
	})
	if failed != nil {
		return failed
	}
	return err
}

func (c *Client) readAll(ctx context.Context, what *apiv1.ReadValueRequest) ([]byte, error) {
	var b bytes.Buffer
	if err := c.read(ctx, what, &b); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// readPlain is read with decoding. With a codec it has to buffer the whole value.
func (c *Client) readPlain(ctx context.Context, what *apiv1.ReadValueRequest, w io.Writer) error {
	if c.cfg.Codec == nil {
		return c.read(ctx, what, w)
	}
	doc, err := c.readAll(ctx, what)
	if err == nil {
		doc, err = c.unseal(doc)
	}
	if err == nil {
		_, err = w.Write(doc)
	}
	return err
}

// ReadInput writes a job's input to w as JSON. This and the other Read methods write encoded values
// as stored if the client has no [Codec].
func (c *Client) ReadInput(ctx context.Context, id string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Input{Input: true}}, w)
}

// ReadResult streams a job's result to w as JSON, whatever its size. It returns [ErrNotEnded] for
// an unfinished job.
func (c *Client) ReadResult(ctx context.Context, id string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}}, w)
}

// ReadStepResult writes one step's result to w as JSON. For an Each this is the list.
func (c *Client) ReadStepResult(ctx context.Context, id, step string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Step{Step: step}}, w)
}

// ReadPartial writes the available results of an Each to w, as a list in item order. The step may
// be running, done or failed.
func (c *Client) ReadPartial(ctx context.Context, id, step string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Step{Step: step}, Partial: true}, w)
}

// Result returns a finished job's result as JSON, without waiting. It returns [ErrNotEnded] for an
// unfinished job, a [*JobError] for a failed or canceled one, and [ErrNotFound] for an unknown ID.
func (c *Client) Result(ctx context.Context, id string) ([]byte, error) {
	var res *apiv1.GetJobResponse
	err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		r, err := api.GetJob(ctx, connect.NewRequest(&apiv1.GetJobRequest{Id: id, Namespace: c.cfg.Namespace, WithResult: true}))
		if err == nil {
			res = r.Msg
		}
		return err
	})
	switch r := res.GetResult(); {
	case err != nil:
		return nil, fmt.Errorf("sdk: result of job %s: %w", id, err)
	case !State(res.GetJob().GetState()).Ended():
		return nil, fmt.Errorf("sdk: result of job %s: %w: it is %s", id, ErrNotEnded, res.GetJob().GetState())
	case State(r.GetState()) != Success:
		return nil, jobError(id, State(r.GetState()), r.GetError())
	case !r.GetLarge():
		return c.unsealRaw(r.GetResult())
	}
	var b bytes.Buffer
	if err := c.ReadResult(ctx, id, &b); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}
