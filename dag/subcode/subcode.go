// Package subcode (server internals) tells apart the cases of one code of the API, so that no
// client depends on the wording of a message.
//
// Subcodes are part of the API, and must not change. They are never stored. The package is here
// because the state machine, the server and the SDK all import it.
package subcode

// Other is the subcode of a case that has none of its own. Nodes never send "", for which clients
// of release 0.9 would guess the subcode from the message.
const Other = "OTHER"

// The subcodes of rejections, by code.
const (
	// NOT_FOUND
	UnknownJob     = "UNKNOWN_JOB"
	UnknownBatch   = "UNKNOWN_BATCH"
	UnknownRedrive = "UNKNOWN_REDRIVE"

	// INVALID
	PageSize      = "PAGE_SIZE"      // the page size exceeds the maximum
	StartDeadline = "START_DEADLINE" // the job cannot start before its deadline

	// CONFLICT: a submission differs from the earlier one that created the job in ErrorInfo.job.
	IDReused  = "ID_REUSED"
	KeyReused = "KEY_REUSED"

	// TOO_LARGE: a signal can be sent once others have been consumed.
	InboxFull   = "INBOX_FULL" // of the job in ErrorInfo.job
	SubjectFull = "SUBJECT_FULL"

	// TOO_LARGE: the output streams of a job have reached their limit.
	StreamFull = "STREAM_FULL"

	// CONFLICT: an output stream cannot be continued from the cursor.
	CursorExpired = "CURSOR_EXPIRED"

	// CANCELED: the job was revoked as in Celery, so its running tasks are meant to finish.
	LetFinish = "LET_FINISH"

	// NO_LEADER: the cluster's version is too old for its nodes, until an operator raises it.
	UpgradeUnfinished = "UPGRADE_UNFINISHED"

	// NO_LEADER: the cluster was restored from a backup, and waits for an operator to resume it.
	ClusterPaused = "CLUSTER_PAUSED"

	// OVERLOADED
	DiskFull = "DISK_FULL"

	// UNAUTHENTICATED
	TokenRequired = "TOKEN_REQUIRED" // the token is missing or invalid
	NodeRemoved   = "NODE_REMOVED"   // the caller is a removed node; also with CONFLICT
)

// AttemptFailed is the subcode of the reason RETRY after a failure, rather than after a snooze, a
// release or the loss of a worker.
const AttemptFailed = "ATTEMPT_FAILED"
