package wire

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
)

// NewSecret generates a token's secret and its SHA-256 hash. The cluster stores only the hash.
func NewSecret() (secret string, sum []byte) {
	secret = "ff_" + rand.Text() + rand.Text()
	all := sha256.Sum256([]byte(secret))
	return secret, all[:]
}

// AnswerPath is the path prefix of approval links.
const AnswerPath = "/answer/"

// NewAnswer generates the path of an approval link for a job, and the SHA-256 hash of its secret.
func NewAnswer(job string) (path string, sum []byte) {
	secret := rand.Text()
	all := sha256.Sum256([]byte(secret))
	return AnswerPath + job + "." + secret, all[:]
}

// AnswerURL returns the full URL for the path of an approval link. at is the public URL of a node,
// or of a proxy in front of the cluster.
func AnswerURL(at, path string) (string, error) {
	u, err := url.Parse(at)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("%q is not a public URL of the cluster, such as https://jobs.example.org", at)
	}
	return strings.TrimSuffix(u.String(), "/") + path, nil
}
