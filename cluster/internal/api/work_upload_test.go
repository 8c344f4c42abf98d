package api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

type uploaded struct {
	Offset int
	Blob   json.RawMessage
}

// postPiece returns the status of an upload over plain HTTP, and its response.
func postPiece(t *testing.T, url, query, data string) (status int, res uploaded) {
	t.Helper()
	r, err := http.Post(url+"/v1/worker/upload?"+query, "application/octet-stream", strings.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if err := json.NewDecoder(r.Body).Decode(&res); err != nil {
		t.Fatal(err)
	}
	return r.StatusCode, res
}

func TestUpload_AssemblesPiecesThatOverlapOrLeaveGaps(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	random := rand.New(rand.NewPCG(1, 2))
	for n, size := range []int{2, 40_000, wire.MaxInline, wire.MaxInline + 1, 2 * wire.MaxInline, 1_300_000} {
		text := make([]byte, size-2)
		for i := range text {
			text[i] = byte('a' + random.IntN(26))
		}
		doc := `"` + string(text) + `"`
		job := w.plainOK("/v1/jobs", `{"task":"a"}`).ID
		lease := w.poll(session).Tasks[0].Lease
		var res uploaded
		for have := 0; res.Blob == nil; {
			from := min(max(have+random.IntN(2000)-1500, 0), size-1)
			to := min(from+1+random.IntN(size/2+1), size)
			query := fmt.Sprintf("session=%s&id=%032x&size=%d&offset=%d", session, n, size, from)
			_, res = postPiece(t, w.leader.url, query, doc[from:to])
			if from <= have {
				have = max(have, to)
			}
			if res.Offset != have || (res.Blob != nil) != (have == size) {
				t.Fatalf("size %d: after the bytes %d to %d, the response is %+v, want the offset %d",
					size, from, to, res, have)
			}
		}
		w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"blob":%s}]}`, session, lease, res.Blob)
		w.wantOutcome(job, http.StatusOK, doc)
	}
}

func TestUpload_AReportOfALostValueKeepsItsLease(t *testing.T) {
	w := newServerWorld(t)
	session := w.poll("0").Session
	job := w.plainOK("/v1/jobs", `{"task":"a","maxAttempts":1}`).ID
	lease := w.poll(session).Tasks[0].Lease
	postPiece(t, w.leader.url, fmt.Sprintf("session=%s&id=%032x&size=2", session, 0), "4")
	const incomplete = `{"id":"AAAAAAAAAAAAAAAAAAAAAA==","size":2}`
	res := w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"blob":%s}]}`,
		session, lease, incomplete)
	if got := fmt.Sprint(res.Rejected); got != "[{NOT_FOUND}]" {
		t.Errorf("rejected %s, want NOT_FOUND", got)
	}
	w.plainOK("/v1/worker/report", `{"session":%q,"reports":[{"lease":%q,"result":42}]}`, session, lease)
	w.wantOutcome(job, http.StatusOK, "42")
}

func TestUpload_RejectsWhatIsNoPiece(t *testing.T) {
	w := newServerWorld(t)
	valid := fmt.Sprintf("session=%s&id=%032x", w.poll("0").Session, 0)
	for _, test := range []struct {
		query, data string
		want        int
	}{
		{query: valid, data: "1", want: http.StatusBadRequest},
		{query: valid + "0&size=1", data: "1", want: http.StatusBadRequest},
		{query: valid + "&size=1", want: http.StatusBadRequest},
		{query: valid + "&size=1", data: "12", want: http.StatusBadRequest},
		{query: valid + "&size=5&offset=18446744073709551615", data: "12", want: http.StatusBadRequest},
		{query: valid + "&size=99999999", data: "1", want: http.StatusRequestEntityTooLarge},
		{
			query: valid + "&size=9999999", data: strings.Repeat("1", wire.MaxPiece+1),
			want: http.StatusRequestEntityTooLarge,
		},
		{query: fmt.Sprintf("session=1&id=%032x&size=1", 0), data: "1", want: http.StatusConflict},
	} {
		if status, _ := postPiece(t, w.leader.url, test.query, test.data); status != test.want {
			t.Errorf("%s with %d bytes: status %d, want %d", test.query, len(test.data), status, test.want)
		}
	}
}
