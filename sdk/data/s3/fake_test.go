package s3

import (
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// fake is an S3 server with one bucket and only the operations that this package uses. Like real
// servers, it can return short pages, fail temporarily and truncate downloads.
type fake struct {
	mu      sync.Mutex
	objects map[string][]byte
	uploads map[string]map[int][]byte
	calls   int
	trouble int // every so many calls one fails; 0: none
	cut     int // of so many bytes a stream sends no more; 0: all
	page    int
	refused int
	token   string // of the latest multipart upload
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.calls++; f.trouble > 0 && f.calls%f.trouble == 0 {
		f.refused++
		http.Error(w, "<Error><Code>SlowDown</Code><Message>Reduce your request rate</Message></Error>", http.StatusServiceUnavailable)
		return
	}
	// Like a bucket with Object Lock, it requires a checksum of what is written or deleted.
	sum := md5.Sum(body)
	if (r.Method == http.MethodPut || r.URL.Query().Has("delete")) && r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]) {
		refuse(w, http.StatusBadRequest, "InvalidRequest")
		return
	}
	key, q := strings.TrimPrefix(r.URL.Path, "/bucket/"), r.URL.Query()
	switch {
	case r.Method == http.MethodGet && q.Get("list-type") == "2":
		f.list(w, q.Get("prefix"), q.Get("continuation-token"))
	case q.Has("uploadId") && f.uploads[q.Get("uploadId")] == nil:
		refuse(w, http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodGet && q.Has("uploadId"):
		fmt.Fprint(w, "<ListPartsResult><Part><PartNumber>1</PartNumber></Part></ListPartsResult>")
	case r.Method == http.MethodGet:
		f.get(w, r, key)
	case r.Method == http.MethodPost && q.Has("delete"):
		var ask struct{ Object []struct{ Key string } }
		if err := xml.Unmarshal(body, &ask); err != nil {
			http.Error(w, "<Error><Code>MalformedXML</Code></Error>", http.StatusBadRequest)
			return
		}
		for _, o := range ask.Object {
			delete(f.objects, o.Key)
		}
		fmt.Fprint(w, "<DeleteResult></DeleteResult>")
	case r.Method == http.MethodPost && q.Has("uploads"):
		id := fmt.Sprint("upload/+", f.calls)
		f.uploads[id], f.token = map[int][]byte{}, r.Header.Get("X-Amz-Meta-"+tokenKey)
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
	case r.Method == http.MethodPut && q.Has("partNumber"):
		n, _ := strconv.Atoi(q.Get("partNumber"))
		f.uploads[q.Get("uploadId")][n] = body
		w.Header().Set("Etag", tagOf(body))
	case r.Method == http.MethodHead:
		w.Header().Set("X-Amz-Meta-"+tokenKey, f.token)
		w.Header().Set("Etag", tagOf(f.objects[key]))
	case r.Method == http.MethodPost:
		parts := f.uploads[q.Get("uploadId")]
		var ask struct {
			Part []struct {
				PartNumber int
				ETag       string
			}
		}
		var whole []byte
		if err := xml.Unmarshal(body, &ask); err != nil || len(ask.Part) != len(parts) {
			http.Error(w, "<Error><Code>InvalidPart</Code></Error>", http.StatusBadRequest)
			return
		}
		for _, p := range ask.Part {
			if p.ETag != tagOf(parts[p.PartNumber]) {
				fmt.Fprint(w, "<Error><Code>InvalidPart</Code><Message>another tag</Message></Error>")
				return
			}
			whole = append(whole, parts[p.PartNumber]...)
		}
		f.objects[key] = whole
		delete(f.uploads, q.Get("uploadId"))
		fmt.Fprintf(w, "<CompleteMultipartUploadResult><ETag>%s</ETag></CompleteMultipartUploadResult>", tagOf(whole))
	case r.Method == http.MethodPut:
		f.objects[key] = body
		w.Header().Set("Etag", tagOf(body))
	case r.Method == http.MethodDelete && !q.Has("uploadId"):
		delete(f.objects, key)
	case r.Method == http.MethodDelete:
		delete(f.uploads, q.Get("uploadId"))
		w.WriteHeader(http.StatusNoContent)
	}
}

// written is the modification time of all objects.
var written = time.Now().UTC()

func tagOf(body []byte) string {
	sum := md5.Sum(body)
	return `"` + hex.EncodeToString(sum[:]) + `"`
}

func (f *fake) list(w http.ResponseWriter, prefix, after string) {
	type entry struct {
		Key, ETag    string
		Size         int
		LastModified time.Time
	}
	after, _ = url.QueryUnescape(after)
	page := struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []entry
		IsTruncated           bool
		EncodingType          string
		NextContinuationToken string
	}{EncodingType: "url"}
	for _, key := range slices.Sorted(maps.Keys(f.objects)) {
		if !strings.HasPrefix(key, prefix) || key <= after {
			continue
		}
		if len(page.Contents) == f.page {
			page.IsTruncated, page.NextContinuationToken = true, page.Contents[f.page-1].Key
			break
		}
		page.Contents = append(page.Contents, entry{url.QueryEscape(key), tagOf(f.objects[key]), len(f.objects[key]), written})
	}
	_ = xml.NewEncoder(w).Encode(page)
}

func (f *fake) get(w http.ResponseWriter, r *http.Request, key string) {
	object, ok := f.objects[key]
	if !ok {
		http.Error(w, "<Error><Code>NoSuchKey</Code><Message>The specified key does not exist.</Message></Error>", http.StatusNotFound)
		return
	}
	if want := r.Header.Get("If-Match"); want != "" && want != tagOf(object) {
		http.Error(w, "<Error><Code>PreconditionFailed</Code></Error>", http.StatusPreconditionFailed)
		return
	}
	w.Header().Set("Etag", tagOf(object))
	status, from, end := http.StatusOK, 0, len(object)
	if span, ok := strings.CutPrefix(r.Header.Get("Range"), "bytes="); ok {
		first, last, _ := strings.Cut(span, "-")
		from, _ = strconv.Atoi(first)
		if n, err := strconv.Atoi(last); err == nil {
			end = min(end, n+1)
		}
		if from >= len(object) {
			http.Error(w, "<Error><Code>InvalidRange</Code></Error>", http.StatusRequestedRangeNotSatisfiable)
			return
		}
		status = http.StatusPartialContent
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", from, end-1, len(object)))
	}
	w.Header().Set("Content-Length", strconv.Itoa(end-from))
	w.WriteHeader(status)
	_, _ = w.Write(object[from:min(end, from+cmp.Or(f.cut, end))])
}
