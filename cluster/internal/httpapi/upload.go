package httpapi

import (
	"cmp"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"strconv"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// blob stands for an uploaded result. It is also the JSON of an apiv1.Blob, for workers that report
// through the main API.
type blob struct {
	ID     []byte `json:"id"`
	Size   uint64 `json:"size"`
	SHA256 []byte `json:"sha256,omitempty"`
}

type uploadResponse struct {
	Offset uint64 `json:"offset"`
	Blob   *blob  `json:"blob,omitempty"`
}

// upload is the call Upload with raw bytes, which JSON would make a third longer.
func (h *handler) upload(w http.ResponseWriter, r *http.Request) {
	var res *apiv1.UploadResponse
	q, err := parsePiece(w, r)
	if err == nil {
		res, err = h.api.Upload(r.Context(), q)
	}
	if err != nil {
		WriteError(w, infoOf(err))
		return
	}
	out := uploadResponse{Offset: res.Offset}
	if b := res.Blob; b != nil {
		out.Blob = &blob{ID: b.Id, Size: b.Size, SHA256: b.Sha256}
	}
	write(w, http.StatusOK, out)
}

func parsePiece(w http.ResponseWriter, r *http.Request) (*apiv1.UploadRequest, error) {
	if r.Header.Get("Content-Type") != "application/octet-stream" { // which no web page can send unasked
		return nil, invalid("send the bytes with the header Content-Type: application/octet-stream")
	}
	data, err := io.ReadAll(io.LimitReader(r.Body, wire.MaxPiece+1))
	if err != nil {
		return nil, invalid("cannot read the request: %v", err)
	}
	if len(data) > wire.MaxPiece {
		drain(w, r)
	}
	query := r.URL.Query()
	session, badSession := strconv.ParseUint(query.Get("session"), 10, 64)
	id, badID := hex.DecodeString(query.Get("id"))
	size, badSize := strconv.ParseUint(query.Get("size"), 10, 64)
	offset, badOffset := strconv.ParseUint(cmp.Or(query.Get("offset"), "0"), 10, 64)
	if errors.Join(badSession, badID, badSize, badOffset) != nil {
		return nil, invalid("the query needs the numbers session, size and offset, and an id of 32 hexadecimal digits")
	}
	return &apiv1.UploadRequest{
		Session: session, Namespace: query.Get("namespace"), Id: id, Size: size, Offset: offset, Data: data,
	}, nil
}
