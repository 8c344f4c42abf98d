package dag

import (
	"encoding/json"
	"fmt"
)

// Version4Error returns the error with which release 0.2 rejects an encoded graph, or nil if that
// release can decode it. A job stores the error of a rejected plan in the replicated state, so until
// the cluster is at version 5, every replica must use the words of that release.
func Version4Error(data []byte) error {
	_, err := decode(data, 0, true)
	return err
}

// rejectLaterField fails as encoding/json does on the first field that release 0.2 does not know.
// It reads one value, which must be valid JSON. Child graphs are checked when they are decoded.
func rejectLaterField(dec *json.Decoder) error {
	open, err := dec.Token()
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}
	for dec.More() {
		var field string
		if open == json.Delim('{') {
			key, err := dec.Token()
			if err != nil {
				return err
			}
			field, _ = key.(string)
		}
		switch {
		case fieldsSince[field] > 4:
			return fmt.Errorf("json: unknown field %q", field)
		case field == "graph" || field == "value" || field == "is":
			err = dec.Decode(new(json.RawMessage))
		default:
			err = rejectLaterField(dec)
		}
		if err != nil {
			return err
		}
	}
	_, err = dec.Token()
	return err
}
