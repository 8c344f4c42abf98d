package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

type apiError struct{ info *apiv1.ErrorInfo }

func (e *apiError) Error() string { return e.info.Message }

func invalid(format string, args ...any) error {
	return &apiError{&apiv1.ErrorInfo{Code: "INVALID", Message: fmt.Sprintf(format, args...)}}
}

func infoOf(err error) *apiv1.ErrorInfo {
	if own, ok := errors.AsType[*apiError](err); ok {
		return own.info
	}
	if info := wire.ErrorInfo(err); info != nil {
		return info
	}
	return &apiv1.ErrorInfo{Code: "OUTCOME_UNKNOWN",
		Message: "the call was interrupted: a retry is safe with the same ID or idempotency key"}
}

// submitError adds to an unknown outcome which job may exist, and whether a repeat is safe.
func submitError(job *apiv1.Job, info *apiv1.ErrorInfo) error {
	if info.Code != "OUTCOME_UNKNOWN" {
		return &apiError{info}
	}
	advice := "repeat the request with the same key"
	if job.Key == "" {
		advice = "the request had no key, so a repeat can create a second job"
	}
	info.Message += fmt.Sprintf("; job %s may exist: %s", job.Id, advice)
	return &apiError{info}
}

// statuses maps error codes to HTTP statuses. A code that is not listed gets 409 Conflict. Clients
// may retry 429 and 5xx.
var statuses = map[string]int{
	"INVALID": http.StatusBadRequest, "UNAUTHENTICATED": http.StatusUnauthorized, "FORBIDDEN": http.StatusForbidden,
	"NOT_FOUND": http.StatusNotFound, "TOO_LARGE": http.StatusRequestEntityTooLarge,
	"OVERLOADED": http.StatusTooManyRequests, "OVER_BUDGET": http.StatusTooManyRequests, "INTERNAL": http.StatusInternalServerError,
	"NOT_LEADER": http.StatusServiceUnavailable, "NO_LEADER": http.StatusServiceUnavailable, "OUTCOME_UNKNOWN": http.StatusServiceUnavailable,
}

type errorBody struct {
	Code         string `json:"code"`
	Message      string `json:"message"`
	RetryAfterMS int64  `json:"retryAfterMs,omitempty"`
}

// WriteError responds with an error of the main API.
func WriteError(w http.ResponseWriter, info *apiv1.ErrorInfo) {
	write(w, cmp.Or(statuses[info.Code], http.StatusConflict), errorBody{info.Code, info.Message, info.RetryAfterMs})
}
