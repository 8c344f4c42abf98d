// Package s3 adds object storage to sdk/data, for inputs, intermediate files and outputs. It works
// with Amazon S3 and compatible servers. Import it for its side effect:
//
//	import _ "github.com/fanfold/fanfold/sdk/data/s3"
//
// FANFOLD_DATA may then be s3://bucket/prefix, and source patterns may begin with s3://bucket/.
// Credentials and the endpoint come from the standard environment variables:
//
//	AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY   required
//	AWS_SESSION_TOKEN                          for temporary credentials
//	AWS_REGION                                 default us-east-1
//	AWS_ENDPOINT_URL_S3, or AWS_ENDPOINT_URL   a compatible server, such as http://127.0.0.1:9000
//
// A killed worker can leave incomplete multipart uploads, which are invisible but use storage. Add
// a lifecycle rule to the bucket that aborts them after a few days.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
)

func init() {
	data.Register("s3", func(address string) (data.Store, error) { return open(address, os.Getenv) })
}

// store is a bucket, or what is in it below a prefix.
type store struct {
	endpoint *url.URL
	bucket   string // "": it is in the endpoint's name
	prefix   string
	region   string
	who      credentials
	client   *http.Client
	pause    time.Duration // before the second try; doubled for each
	stall    time.Duration // of an answer in which nothing comes
}

var client = &http.Client{Transport: &http.Transport{
	Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, ResponseHeaderTimeout: time.Minute,
	DisableCompression: true, // what is stored is what is read
}}

func open(address string, getenv func(string) string) (*store, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(address, "s3://"), "/")
	if bucket == "" {
		return nil, fmt.Errorf("%q names no bucket: write s3://bucket/folder", address)
	}
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		prefix += "/"
	}
	s := &store{
		bucket: bucket, prefix: prefix, region: cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), "us-east-1"),
		who:    credentials{getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SESSION_TOKEN")},
		client: client, pause: 200 * time.Millisecond, stall: time.Minute,
	}
	if s.who.id == "" || s.who.secret == "" {
		return nil, fmt.Errorf("%s: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", address)
	}
	where := cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"))
	if where == "" {
		where = "https://s3." + s.region + ".amazonaws.com"
		if !strings.Contains(bucket, ".") { // AWS prefers it, and its certificates have no room for more dots
			where, s.bucket = "https://"+bucket+".s3."+s.region+".amazonaws.com", ""
		}
	}
	var err error
	if s.endpoint, err = url.Parse(where); err != nil || s.endpoint.Host == "" {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL %q is no address, as https://host: %w", where, err)
	}
	return s, nil
}

// refusal is an answer that is no success.
type refusal struct {
	status  int
	Code    string
	Message string
}

func (r *refusal) Error() string {
	return fmt.Sprintf("%s: %s (status %d)", r.Code, r.Message, r.status)
}

// Is makes what is not there known as such.
func (r *refusal) Is(err error) bool { return err == fs.ErrNotExist && r.status == http.StatusNotFound }

// again reports whether another try may do better.
func (r *refusal) again() bool {
	return r.status >= 500 || r.status == http.StatusTooManyRequests || r.Code == "RequestTimeout"
}

// tries is how often a call is made that fails by the network or the server's own trouble.
const tries = 6

// call asks, and again where that may help. The answer's body is the caller's.
func (s *store) call(ctx context.Context, method, key, query string, body []byte, header ...string) (*http.Response, error) {
	pause := s.pause
	for try := 1; ; try++ {
		answer, err := s.once(ctx, method, key, query, body, header)
		var refused *refusal
		if err == nil || ctx.Err() != nil || try == tries || errors.As(err, &refused) && !refused.again() {
			if err != nil {
				err = fmt.Errorf("%s %s: %w", method, cmp.Or(key, "the bucket"), err)
			}
			return answer, err
		}
		t := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			t.Stop()
			return nil, context.Cause(ctx)
		case <-t.C:
		}
		pause *= 2
	}
}

func (s *store) once(ctx context.Context, method, key, query string, body []byte, header []string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, "", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.URL = target(s.endpoint, s.bucket, key, query)
	r.Host = r.URL.Host
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	s.who.sign(r, s.region, body, time.Now())
	answer, err := s.client.Do(r)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode/100 == 2 {
		return answer, nil
	}
	defer answer.Body.Close()
	refused := &refusal{status: answer.StatusCode, Code: answer.Status}
	text, _ := io.ReadAll(io.LimitReader(answer.Body, 64<<10))
	_ = xml.Unmarshal(text, refused)
	return nil, refused
}

// ask is call for answers that are read whole. into is nil where nothing is wanted of it.
func (s *store) ask(ctx context.Context, method, key, query string, body []byte, into any, header ...string) (http.Header, error) {
	answer, err := s.call(ctx, method, key, query, body, header...)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 64<<20))
	if err == nil && into != nil {
		err = xml.Unmarshal(text, into)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: answer: %w", method, cmp.Or(key, "the bucket"), err)
	}
	return answer.Header, nil
}

// List yields pages as long as there are some.
func (s *store) List(ctx context.Context, prefix string) iter.Seq2[data.Entry, error] {
	return func(yield func(data.Entry, error) bool) {
		for next := ""; ; {
			var page struct {
				Contents []struct {
					Key          string
					Size         int64
					LastModified time.Time
				}
				IsTruncated           bool
				NextContinuationToken string
			}
			pairs := []string{"list-type", "2", "prefix", s.prefix + prefix}
			if next != "" {
				pairs = append(pairs, "continuation-token", next)
			}
			if _, err := s.ask(ctx, http.MethodGet, "", query(pairs...), nil, &page); err != nil {
				yield(data.Entry{}, err)
				return
			}
			for _, o := range page.Contents {
				if !yield(data.Entry{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Changed: o.LastModified}, nil) {
					return
				}
			}
			if !page.IsTruncated {
				return
			}
			if next = page.NextContinuationToken; next == "" {
				yield(data.Entry{}, errors.New("list the bucket: the server says that there is more, and not where"))
				return
			}
		}
	}
}

// removeMax is how many objects S3 removes in a call.
const removeMax = 1000

func (s *store) Remove(ctx context.Context, name string) error {
	if strings.Trim(name, "/") == "" {
		return fmt.Errorf("remove %q: this is no name of a file", name)
	}
	if !strings.HasSuffix(name, "/") {
		return s.remove(ctx, []string{name})
	}
	var names []string
	for e, err := range s.List(ctx, name) {
		if err != nil {
			return err
		}
		if names = append(names, e.Name); len(names) == removeMax {
			if err := s.remove(ctx, names); err != nil {
				return err
			}
			names = names[:0]
		}
	}
	return s.remove(ctx, names)
}

func (s *store) remove(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	type object struct{ Key string }
	ask := struct {
		XMLName xml.Name `xml:"Delete"`
		Quiet   bool
		Object  []object
	}{Quiet: true}
	for _, name := range names {
		ask.Object = append(ask.Object, object{s.prefix + name})
	}
	body, err := xml.Marshal(ask)
	if err != nil {
		return err
	}
	sum := md5.Sum(body)
	var answer struct {
		Error []struct{ Key, Code, Message string }
	}
	if _, err := s.ask(ctx, http.MethodPost, "", "delete=", body, &answer, "Content-Md5", base64.StdEncoding.EncodeToString(sum[:])); err != nil {
		return err
	}
	for _, e := range answer.Error {
		return fmt.Errorf("remove %s: %s: %s", e.Key, e.Code, e.Message)
	}
	return nil
}

// Read streams an object, and asks again for the rest when the stream breaks.
func (s *store) Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	if n == 0 {
		return io.NopCloser(bytes.NewReader(nil)), nil
	}
	r := &reader{ctx: ctx, store: s, key: s.prefix + name, at: from, end: from + n}
	if n < 0 {
		r.end = -1
	}
	return r, r.open()
}

type reader struct {
	ctx     context.Context
	store   *store
	key     string
	at, end int64  // end -1: that of the object
	tag     string // of the object that was begun: a later part must be of the same
	body    io.ReadCloser
	cancel  context.CancelFunc
	broken  int // times in a row
}

func (r *reader) open() error {
	ctx, cancel := context.WithCancel(r.ctx)
	var header []string
	if r.at > 0 || r.end >= 0 {
		last := ""
		if r.end >= 0 {
			last = strconv.FormatInt(r.end-1, 10)
		}
		header = []string{"Range", "bytes=" + strconv.FormatInt(r.at, 10) + "-" + last}
	}
	if r.tag != "" {
		header = append(header, "If-Match", r.tag)
	}
	answer, err := r.store.call(ctx, http.MethodGet, r.key, "", nil, header...)
	var refused *refusal
	if errors.As(err, &refused) && refused.status == http.StatusRequestedRangeNotSatisfiable { // behind the end, where a file has nothing
		cancel()
		r.body, r.cancel, r.end = io.NopCloser(bytes.NewReader(nil)), func() {}, r.at
		return nil
	}
	if err != nil {
		cancel()
		return err
	}
	// Some servers, as that of rclone, give a range with the status 200.
	if r.at > 0 && answer.StatusCode != http.StatusPartialContent && !strings.HasPrefix(answer.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", r.at)) {
		cancel()
		return errors.Join(fmt.Errorf("read %s: the server does not know ranges", r.key), answer.Body.Close())
	}
	r.body, r.cancel, r.tag = answer.Body, cancel, answer.Header.Get("Etag")
	if r.end < 0 && answer.ContentLength >= 0 {
		r.end = r.at + answer.ContentLength
	}
	return nil
}

func (r *reader) Read(b []byte) (int, error) {
	for {
		if r.end >= 0 && r.at >= r.end {
			return 0, io.EOF
		}
		watch := time.AfterFunc(r.store.stall, r.cancel)
		n, err := r.body.Read(b)
		watch.Stop()
		r.at += int64(n)
		if n > 0 {
			r.broken = 0
			return n, nil // an error comes again
		}
		if err == io.EOF && (r.end < 0 || r.at >= r.end) || r.ctx.Err() != nil {
			return 0, cmp.Or(context.Cause(r.ctx), err)
		}
		if err == nil {
			continue
		}
		if r.broken++; r.broken == tries {
			return 0, fmt.Errorf("read %s: %w", r.key, err)
		}
		_ = r.Close()
		if err := r.open(); err != nil {
			return 0, err
		}
	}
}

func (r *reader) Close() error {
	r.cancel()
	return r.body.Close()
}
