package evidence

// Submissions counts the idempotency keys of submitted jobs by their outcome in the log.
type Submissions struct {
	Acked      int `json:"acked"`
	Lost       int `json:"lost"`       // acknowledged, but missing from the log or unfinished
	Duplicated int `json:"duplicated"` // more than one job
	Unexpected int `json:"unexpected"` // jobs that nobody submitted
	Recovered  int `json:"recovered"`  // no client learned the outcome, and the job is in the log
	Never      int `json:"never"`      // no client learned the outcome, and the job is not in the log
	Refused    int `json:"refused"`
}
