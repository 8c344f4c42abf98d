package s3

import (
	"bytes"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzList checks that, for any response body, a listing invents no files, stops after an error,
// and fails if the status is an error.
func FuzzList(f *testing.F) {
	mutations := 250
	if testrun.Nightly() {
		mutations = 1000
	}
	testrun.FuzzBatch{Mutations: mutations, Seeds: testrun.FuzzSeeds(
		`<?xml version="1.0" encoding="UTF-8"?><ListBucketResult>`+
			`<Contents><Key>p/a&amp;b</Key><Size>12</Size><LastModified>2026-01-02T03:04:05.000Z</LastModified></Contents>`+
			`<Contents><Key>p/c</Key></Contents><IsTruncated>true</IsTruncated><NextContinuationToken>a/b=</NextContinuationToken></ListBucketResult>`,
		`<Error><Code>NoSuchBucket</Code><Message>it is not there</Message></Error>`,
	)}.Fuzz(f, func(t *testing.T, body []byte) {
		for _, status := range []int{http.StatusOK, http.StatusNotFound} {
			s := &store{session: new(session), traffic: new(traffic), bucket: "b", prefix: "p/", stall: time.Minute}
			s.session.client.Store(&client{api: s3.New(s3.Options{Retryer: aws.NopRetryer{}}), region: "r", http: firstPage{status, body}})
			var last error
			files := 0
			for _, err := range s.List(t.Context(), "") {
				if last != nil {
					t.Fatalf("the listing goes on after %v", last)
				}
				if last = err; err == nil {
					files++
				}
			}
			if files > bytes.Count(body, []byte("Contents")) || (last == nil && status == http.StatusNotFound) {
				t.Fatalf("status %d: %d files, %v", status, files, last)
			}
		}
	})
}

// firstPage is an HTTP client that returns the given response, and then an empty page.
type firstPage struct {
	status int
	body   []byte
}

func (p firstPage) Do(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("continuation-token") {
		p.body = []byte("<ListBucketResult><Name>b</Name></ListBucketResult>")
	}
	return &http.Response{StatusCode: p.status, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(p.body))}, nil
}
