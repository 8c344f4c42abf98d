package s3

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
)

const (
	defaultAttempts = 6
	// refreshEarly is how long before their expiry credentials are replaced.
	refreshEarly = 2 * time.Minute
	// reloadInterval is the minimum time between reloads after rejected credentials, to limit the
	// load on their provider.
	reloadInterval = 10 * time.Second
)

// session holds the client that all stores share. Tasks open a store for every file, and should not
// fetch credentials or connect each time.
type session struct {
	environment []string
	regions     sync.Map // bucket → region, learned from redirects
	traffic     sync.Map // bucket → *traffic
	client      atomic.Pointer[client]
	reached     atomic.Bool // the endpoint has answered a request
	// outage is that of the bucket which has last released a task, or nil.
	outage atomic.Pointer[outage]

	mu       sync.Mutex // guards reloaded and serializes reloads
	reloaded time.Time
}

// traffic is what all requests to one bucket share.
type traffic struct {
	gate   gate
	log    waitLog
	outage outage
}

func (s *session) trafficOf(bucket string) *traffic {
	shared, _ := s.traffic.LoadOrStore(bucket, new(traffic))
	return shared.(*traffic)
}

// client is one loaded version of the AWS configuration, with its API client.
type client struct {
	api         *s3.Client
	http        aws.HTTPClient
	region      string
	attempts    int
	credentials aws.CredentialsProvider // nil for anonymous access
	// explicitAttempts is set if the user has chosen attempts, which is then the only limit.
	explicitAttempts bool
	// fallback is set if nothing is configured, so that only an instance role is left to try.
	fallback  bool
	retrieved atomic.Bool
}

var (
	sessionMu sync.Mutex
	latest    *session
)

// currentSession returns the shared session. It creates a new one if the AWS_ environment variables
// have changed.
func currentSession() (*session, error) {
	environment := slices.DeleteFunc(os.Environ(), func(v string) bool { return !strings.HasPrefix(v, "AWS_") })
	sessionMu.Lock()
	defer sessionMu.Unlock()
	if latest == nil || !slices.Equal(latest.environment, environment) {
		c, err := loadClient()
		if err != nil {
			return nil, err
		}
		latest = &session{environment: environment}
		latest.client.Store(c)
	}
	return latest, nil
}

func loadClient() (*client, error) {
	cfg, err := config.LoadDefaultConfig(context.Background(), config.WithLogger(logging.Nop{}),
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = refreshEarly }),
		config.WithDefaultRegion("us-east-1"))
	if err != nil {
		return nil, fmt.Errorf("load the AWS configuration: %w", err)
	}
	if slices.Contains([]string{"true", "yes", "1"}, strings.ToLower(os.Getenv("AWS_NO_SIGN_REQUEST"))) {
		cfg.Credentials = nil
	}
	base, ok := cfg.HTTPClient.(*awshttp.BuildableClient) // it has the roots of AWS_CA_BUNDLE
	if !ok {
		base = awshttp.NewBuildableClient()
	}
	c := &client{
		http: newHTTPClient(base.GetTransport()), region: cfg.Region, credentials: cfg.Credentials,
		attempts: max(1, cmp.Or(cfg.RetryMaxAttempts, defaultAttempts)),
		fallback: aws.IsCredentialsProvider(cfg.Credentials, (*ec2rolecreds.Provider)(nil)),
	}
	c.explicitAttempts = cfg.RetryMaxAttempts != 0
	c.api = s3.NewFromConfig(cfg, func(o *s3.Options) {
		o.UsePathStyle = o.BaseEndpoint != nil
		o.Retryer, o.RetryMaxAttempts = aws.NopRetryer{}, 0 // see store.do
		// Uploads carry Content-MD5 instead, which Object Lock and all compatible servers accept.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		o.ContinueHeaderThresholdBytes = -1
		o.APIOptions = append(o.APIOptions, omitExtras)
	})
	if endpoint := c.api.Options().BaseEndpoint; endpoint != nil {
		if u, err := url.Parse(*endpoint); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, fmt.Errorf("the S3 endpoint %q is not a URL such as https://host: check AWS_ENDPOINT_URL", *endpoint)
		}
	}
	return c, nil
}

// reload reads the configuration again after the server rejected a client's credentials, because
// the SDK never notices keys that are rotated in a file. It reports whether there are new ones.
func (s *session) reload(ctx context.Context, rejected *client) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client.Load() != rejected {
		return true
	}
	if rejected.credentials == nil || time.Since(s.reloaded) < reloadInterval {
		return false
	}
	s.reloaded = time.Now()
	fresh, err := loadClient()
	if err != nil || fresh.credentials == nil {
		return false
	}
	// If this fails, before is empty, and any new credentials count as different.
	before, _ := rejected.credentials.Retrieve(ctx)
	after, err := fresh.credentials.Retrieve(ctx)
	if err != nil || (after.AccessKeyID == before.AccessKeyID && after.SecretAccessKey == before.SecretAccessKey &&
		after.SessionToken == before.SessionToken) {
		return false
	}
	fresh.retrieved.Store(true)
	s.client.Store(fresh)
	return true
}
