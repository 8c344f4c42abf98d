package versioncheck

// Row says from which version some request fields are understood, and what happens before.
type Row struct {
	// Fields are named as in the schema: "Message.field", or "Message.field=value" for a new value
	// of a string or an enum. A row also covers the first fields of a message that came with it.
	Fields []string
	Since  uint32 // the cluster version (docs/formats.md)
	Before Policy
	// Feature completes "support for" in errors. A row with Pass says here why it is harmless to
	// ignore the field.
	Feature string
}

// Policy is what a node that knows a field does while the cluster's version is below the field's.
type Policy int

const (
	// Reject fails a unary call with CONFLICT. A follower does so too, because its leader might
	// ignore the field.
	Reject Policy = iota + 1
	// ServeLocally answers a read from the node's own state, for the same reason. It does not apply
	// where the read's request is part of another, as the filter of a bulk operation is.
	ServeLocally
	// RejectInHandler leaves the rejection to handwritten code on the leader. It is for streams,
	// and for batches, in which one job or report must not fail the others.
	RejectInHandler
	// Drop means that handwritten code on the leader leaves the field out of its command. Nobody
	// else may drop it: a follower may not have heard yet that the upgrade is finished.
	Drop
	// Pass means that the API does not check the version. An older binary ignores the field.
	Pass
)

// Rejection is the message for a request that uses the row's fields before the upgrade is finished.
func (r *Row) Rejection() string {
	return "support for " + r.Feature + " requires a finished cluster upgrade: " +
		"upgrade all nodes, then run `fanfold cluster upgrade finish`"
}

// Fields lists the fields that were added to existing requests after [MinVersion]. A new call needs
// no row, because an older node rejects it.
var Fields = NewTable(
	Row{
		Fields: []string{"Failure.no_effect", "JournalRecord.no_effect"}, Since: 12, Before: Pass,
		Feature: "the error is permanent too",
	},
	Row{
		Fields: []string{"Failure.returned", "TaskError.chain"}, Since: 12, Before: Pass,
		Feature: "an older cluster judges errors by their text and type",
	},
	Row{
		Fields: []string{"JournalWrite.spent", "JournalWrite.commit", "JournalWrite.final"}, Since: 12, Before: Pass,
		Feature: "a worker that sends them has seen the version",
	},
	Row{
		Fields: []string{"JournalWrite.undecodable_signal"}, Since: 12, Before: Pass,
		Feature: "a worker that sends it has seen the version",
	},
	Row{
		Fields: []string{"Failure.renamed_field"}, Since: 12, Before: Pass,
		Feature: "a worker that sends it has seen the version",
	},
	Row{
		Fields: []string{"Hello.keeps_inputs"}, Since: 12, Before: Pass,
		Feature: "an older node sends the input again",
	},
	Row{
		Fields: []string{"HashStateRequest.one_range"}, Since: 12, Before: Reject,
		Feature: "the hash of one range",
	},
	Row{
		Fields: []string{"WorkRequest.finished"}, Since: 12, Before: Drop,
		Feature: "finished attempts",
	},
	Row{
		Fields: []string{"Failure.undecodable_input"}, Since: 12, Before: Pass,
		Feature: "the error is permanent too",
	},
	Row{
		Fields: []string{
			"RetryJobRequest.answers", "RetryJobWithInputRequest.answers", "ChangeInputRequest.answers",
			"PreviewRerunRequest.answers", "ForkJobRequest.answers", "ForkJobRequest.force", "ForkPreview.force",
		},
		Since: 12, Before: Pass, Feature: "an older leader asks no questions",
	},
	Row{
		Fields: []string{
			"BulkOperation.answers", "BulkOperation.force", "CancelJobRequest.force", "PurgeJobRequest.force",
			"DiscardJobRequest.force",
		},
		Since: 12, Before: Pass, Feature: "an older leader needs no permission",
	},
	Row{
		Fields: []string{"BulkOperation.top_level"}, Since: 12, Before: Pass,
		Feature: "an older leader retries the selected children, or rejects them",
	},
	Row{
		Fields: []string{
			"SetLimitRequest.expected_revision", "SetNamespaceRequest.expected_revision",
			"SetQueueRequest.expected_revision", "SetScheduleRequest.expected_revision",
			"SetWebhookRequest.expected_revision", "SendSignalRequest.wait", "ListWebhooksRequest.source",
		},
		Since: 12, Before: Pass, Feature: "an older node returns no revision, wait or graph to send back",
	},
	Row{
		Fields: []string{
			"SetLimitRequest.create_only", "SetNamespaceRequest.create_only", "SetScheduleRequest.create_only",
			"SetWebhookRequest.create_only",
		},
		Since: 12, Before: Pass, Feature: "an older leader replaces the settings, as its own forms do",
	},
)
