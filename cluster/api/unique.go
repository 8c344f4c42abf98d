package api

import (
	"encoding/hex"

	"github.com/fanfold/fanfold/dag/inputkey"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The names of modes, scopes and policies in the API. "" is the first of each.
var (
	uniqueModes  = []string{"unique", "throttle", "debounce", "keep-latest"}
	uniqueScopes = []string{"until-done", "until-success", "until-start"}
	uniqueOn     = []string{"existing", "replace", "reject"}
)

// uniqueOf translates a job's unique key. Without a key it is made of the input.
func uniqueOf(u *apiv1.Unique, input *fsmpb.Value, version uint32) (*fsmpb.Unique, error) {
	if u == nil {
		return nil, nil
	}
	mode, err := nameAt("mode", u.GetMode(), uniqueModes)
	if err != nil {
		return nil, err
	}
	scope, err := nameAt("scope", u.GetScope(), uniqueScopes)
	if err != nil {
		return nil, err
	}
	on, err := nameAt("on_conflict", u.GetOnConflict(), uniqueOn)
	if err != nil {
		return nil, err
	}
	out := &fsmpb.Unique{
		Key: u.GetKey(), Derived: u.GetDerived(), Mode: fsmpb.Unique_Mode(mode), Scope: fsmpb.Unique_Scope(scope),
		OnConflict: fsmpb.Unique_Conflict(on), PeriodMs: u.GetPeriodMs(), MaxMs: u.GetMaxMs(),
	}
	if len(out.Key) > nameMax || len(u.GetByValue()) > nameMax {
		return nil, invalid("the unique key is %d bytes; the maximum is %d: use a hash of it", max(len(out.Key), len(u.GetByValue())), nameMax)
	}
	if out.Key == "" && input == nil {
		return nil, invalid("the unique key is missing, and there is no input to derive it from")
	}
	if out.Key == "" {
		out.Key, out.Derived = inputkey.OfBytes(input.GetInline()), true
		if blob := input.GetBlob(); blob != nil {
			out.Key = hex.EncodeToString(blob.GetSha256())
		}
	}
	if out.Derived && version >= fsm.VersionByValue {
		out.ByValue = byValue(u, out.Key, input)
	}
	return out, nil
}

// byValue is the derived key that equal values share. Who has encoded the input or uploaded it derives it himself; a
// program of before did not, but where its key is that of the bytes that came with it, it is derived here.
func byValue(u *apiv1.Unique, key string, input *fsmpb.Value) string {
	if u.GetByValue() != "" || input.GetBlob() != nil || key != inputkey.OfBytes(input.GetInline()) {
		return u.GetByValue()
	}
	return inputkey.OfValue(input.GetInline())
}

func nameAt(what, name string, names []string) (int, error) {
	for i, n := range names {
		if name == n || name == "" {
			return i, nil
		}
	}
	return 0, invalid("invalid unique key %s %.32q: use one of %q", what, name, names)
}

func uniqueStatus(u *fsm.UniqueView) *apiv1.UniqueStatus {
	if u == nil {
		return nil
	}
	out := &apiv1.UniqueStatus{Holds: u.Holds, Unique: &apiv1.Unique{
		Mode: uniqueModes[u.Unique.GetMode()], Key: u.Unique.GetKey(), Derived: u.Unique.GetDerived(), ByValue: u.Unique.GetByValue(),
		Scope: uniqueScopes[u.Unique.GetScope()], OnConflict: uniqueOn[u.Unique.GetOnConflict()],
		PeriodMs: u.Unique.GetPeriodMs(), MaxMs: u.Unique.GetMaxMs(),
	}}
	if !u.WaitsFor.IsZero() {
		out.WaitsFor = u.WaitsFor.String()
	}
	return out
}
