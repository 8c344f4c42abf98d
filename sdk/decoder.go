package sdk

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
)

// decodeMax limits the size of a request to the decoder. The dashboard shows no larger values.
const decodeMax = 1 << 20

// NewDecoder returns a codec server: an HTTP handler that decodes values for a browser that shows
// the dashboard, so that users can read encrypted payloads and nodes cannot. A request POSTs a JSON
// document as stored, and the response is that document decoded.
//
// pages lists the dashboard's origins, such as http://127.0.0.1:7400; browsers block requests from
// other sites. The handler does not authenticate callers. Expose it only to users who may read the
// values, or wrap it in authentication.
func NewDecoder(codec Codec, pages ...string) http.Handler {
	client := &Client{cfg: ClientConfig{Codec: codec}}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if origin != "" && !slices.Contains(pages, origin) {
			http.Error(w, "this decoder does not allow the origin "+origin+": pass it to sdk.NewDecoder", http.StatusForbidden)
			return
		}
		h := w.Header()
		h.Set("Vary", "Origin")
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		h.Set("Access-Control-Allow-Headers", "Content-Type")
		h.Set("Cache-Control", "no-store")
		switch r.Method {
		case http.MethodOptions:
			w.WriteHeader(http.StatusNoContent)
			return
		case http.MethodPost:
		default:
			http.Error(w, "POST the stored value to decode", http.StatusMethodNotAllowed)
			return
		}
		doc, err := io.ReadAll(http.MaxBytesReader(w, r.Body, decodeMax))
		if err != nil {
			http.Error(w, "cannot read the value: "+err.Error(), http.StatusBadRequest)
			return
		}
		if !json.Valid(doc) {
			err = errors.New("the body is not a JSON document")
		} else {
			doc, err = client.unseal(doc)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}
		h.Set("Content-Type", "application/json")
		_, _ = w.Write(doc)
	})
}
