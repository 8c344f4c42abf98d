package statusview

import apiv1 "github.com/fanfold/fanfold/sdk/api/v1"

// LastError returns the error that ended a job, or else that of a failed attempt.
func LastError(j *apiv1.JobStatus) string {
	if text := j.GetError().GetMessage(); text != "" {
		return text
	}
	if text := j.GetActivity().GetLastError(); text != "" {
		return text
	}
	for _, s := range j.GetSteps() {
		if text := s.GetError().GetMessage(); text != "" {
			return text
		}
	}
	return ""
}
