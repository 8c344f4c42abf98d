package kernel

// StoredText chooses the wording of a message that can reach the replicated state: as a job's
// error, or as the reason why a schedule, a batch callback or a redrive was rejected. Replicas of
// two releases must store the same bytes, so old entries keep the text that they had.
func (t *Tx) StoredText(current, version4 string) string {
	if t.Since(VersionWording) {
		return current
	}
	return version4
}
