package wire

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
)

// NewSecret makes the secret of a token, and its sum: a cluster keeps no more than that.
func NewSecret() (secret string, sum []byte) {
	secret = "ff_" + rand.Text() + rand.Text()
	all := sha256.Sum256([]byte(secret))
	return secret, all[:]
}

// AnswerPath is below which people answer jobs by links.
const AnswerPath = "/answer/"

// NewAnswer makes the path of a link by which a job can be answered, and the sum of its secret.
func NewAnswer(job string) (path string, sum []byte) {
	secret := rand.Text()
	all := sha256.Sum256([]byte(secret))
	return AnswerPath + job + "." + secret, all[:]
}

// AnswerURL is where people find such a path: at is how they reach a node, or a proxy before the cluster.
func AnswerURL(at, path string) (string, error) {
	u, err := url.Parse(at)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return "", fmt.Errorf("%q is not a public URL of the cluster, such as https://jobs.example.org", at)
	}
	return strings.TrimSuffix(u.String(), "/") + path, nil
}
