package mapreduce

import "errors"

// This file defines the markers by which clients and the command line
// recognize the errors and inputs of sdk/data.
//
// The constants reach their readers through the cluster, from workers of any release and in stored
// errors. So they must not change. The text around them may.

// Parts of the errors of tasks.
const (
	// StoreVariable is in every error of a worker that cannot reach its job's data store.
	StoreVariable = "FANFOLD_DATA"
	// StoreAdvice and CredentialsAdvice mark a misconfigured data store. Await logs such an error
	// at once, because the retries take minutes.
	StoreAdvice       = "set " + StoreVariable + ", for all workers,"
	CredentialsAdvice = "check the AWS credentials and settings"
	// UnverifiedCopy marks an input that a worker could accept if the job had its hash.
	UnverifiedCopy = "a copy with another modification time"
	// TakenOver marks an export that has lost its turn to another one.
	TakenOver = "a later export has taken over this job's directories"
	// NoRows marks an export that would replace rows with none.
	NoRows = "the export has no rows"
)

// The names of these tasks of an export are that of its workflow with a suffix.
const (
	StageSuffix   = ".export-stage"
	PublishSuffix = ".export-publish"
)

// StoreWait is the message that is logged while requests wait for a bucket.
const StoreWait = "waiting for a bucket that is busy or unavailable"

// SourceExample is the example that a worker announces for a workflow whose input is a data.Source.
const SourceExample = `{"inputs":[{"pattern":"/path/to/files/*"}]}`

// ErrNeedsQuoting is wrapped by the error for a row that cannot be written as one plain line.
var ErrNeedsQuoting = errors.New("write it AsCSV or AsJSONLines")
