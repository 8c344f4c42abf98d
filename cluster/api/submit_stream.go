package api

import (
	"context"
	"errors"
	"io"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// submitTime bounds the answer to one message of a stream: as long as the SDK waits for it. What still waits for an entry of the log then is
// left out, so that an overloaded leader does not work for those who have left.
const submitTime = 5 * time.Second

type submitStream = connect.BidiStream[apiv1.SubmitJobsRequest, apiv1.SubmitJobsResponse]

// servingKey holds the context in which the API is served.
type servingKey struct{}

// WhileServing is the context of calls. They go on when serving is over: those that are under way get a moment to end.
func WhileServing(serving context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(serving), servingKey{}, serving)
}

var _ = declare("SubmitStream", policy{roles: authz.Submit, scope: authz.PerJob})

// SubmitStream is SubmitJobs for one message after another. A follower forwards each message.
func (s *server) SubmitStream(ctx context.Context, stream *submitStream) error {
	serving := ctx.Value(servingKey{}).(context.Context)
	defer stopReading(ctx, serving)()        // it may wait for its next message for long
	if err := stream.Send(nil); err != nil { // the header: only then does the client notice it at once when the connection breaks
		return err
	}
	for {
		req, err := stream.Receive()
		if errors.Is(err, io.EOF) || err != nil && serving.Err() != nil {
			return nil // an end without an error says that no message was taken since the last answer
		}
		if err != nil {
			return err
		}
		if err := s.answerSubmit(ctx, stream, req); err != nil {
			return err
		}
	}
}

// stopReading makes Receive return when serving ends, until the function that it returns has returned.
func stopReading(ctx, serving context.Context) (release func()) {
	stop := connectionOf(ctx).stopRead
	done := make(chan struct{})
	cancel := context.AfterFunc(serving, func() {
		defer close(done)
		stop()
	})
	return func() {
		if !cancel() {
			<-done // nothing may touch the connection when the handler has returned
		}
	}
}

func (s *server) answerSubmit(ctx context.Context, stream *submitStream, req *apiv1.SubmitJobsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, submitTime)
	defer cancel()
	res, err := onLeader(ctx, s, connect.NewRequest(req), apiv1connect.FanfoldClient.SubmitJobs, s.submitJobs)
	if err != nil {
		return err
	}
	return stream.Send(res.Msg)
}
