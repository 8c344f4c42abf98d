package worker

import (
	"context"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// Call is one try of a call to a node.
type Call = func(context.Context, apiv1connect.FanfoldClient) error

// Client is the sdk.Client that carries a worker's token.
type Client interface {
	Namespace() string
	Router() *conn.Router
	Stability() *conn.Stability
	// UntilClosed returns a context that is also canceled when the client is closed.
	UntilClosed(ctx context.Context) (context.Context, context.CancelFunc)
	// HoldConnections keeps the connections of the worker and its handlers open after a Close.
	HoldConnections() (release func())

	// Pick returns the base URL and the stub of the node for the next try.
	Pick(ctx context.Context) (string, apiv1connect.FanfoldClient)
	// Classify interprets the error of a try at base, and updates the route accordingly.
	Classify(base string, err error) Verdict
	// Pause sleeps before the next try, given the number of failures before this one.
	Pause(ctx context.Context, failures int, v Verdict)
	// Unreachable returns an error if no node has ever responded.
	Unreachable() error

	// Call retries a call until the default timeout. CallForTask outlasts an outage, as a task does.
	Call(ctx context.Context, call Call) error
	CallForTask(ctx context.Context, call Call) error
	KnownJobs(ctx context.Context, q *apiv1.KnownJobsRequest) (*apiv1.KnownJobsResponse, error)
	// HasCodec reports whether Seal hides a document.
	HasCodec() bool
	// HasView reports whether a job has published a view, or that the token may not ask.
	HasView(ctx context.Context, job, view string) (has, denied bool)

	ReadValue(ctx context.Context, q *apiv1.ReadValueRequest) ([]byte, error)
	// Value stores a document as a client stores an input, which every release supports.
	Value(ctx context.Context, doc []byte) (*apiv1.Value, error)
	// IsTransferWarningDue limits the warnings about transfers, of which many fail at once.
	IsTransferWarningDue() bool

	// Seal applies the client's codec, and Unseal reverses it. SealWhole is for a list whose items
	// the cluster need not tell apart.
	Seal(doc []byte) ([]byte, error)
	SealWhole(list []byte) ([]byte, error)
	Unseal(doc []byte) ([]byte, error)
	// Retain keeps what the codec has stored for a sealed document for as long as the job exists.
	Retain(job string, sealed []byte)
}

// Verdict is what an error means for the next try.
type Verdict struct {
	Err    error
	Final  bool          // retrying is pointless
	AtOnce bool          // a leader is known, so retry without a pause
	After  time.Duration // the minimum pause
}
