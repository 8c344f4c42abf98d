package s3

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// keyed returns a function that lists a bucket and says which access key signed the request. The
// bucket rejects the key "expired". The environment is left without credentials.
func keyed(t *testing.T) func() (string, error) {
	var key atomic.Value
	behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		id, _, _ := strings.Cut(credential, "/")
		key.Store(id)
		return id == "expired" && refuse(w, http.StatusBadRequest, "ExpiredToken")
	})
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	return func() (string, error) {
		s, err := open("s3://bucket")
		must(t, err)
		if _, err = list(t, s, ""); err != nil {
			return "", err
		}
		return key.Load().(string), nil
	}
}

func TestCredentials_OfRolesAreRefreshedAndCached(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte("token"), 0o600))
	for name, environment := range map[string]func(mock string) []string{
		"instance": func(mock string) []string {
			return []string{"AWS_EC2_METADATA_SERVICE_ENDPOINT", mock, "AWS_EC2_METADATA_DISABLED", "false"}
		},
		"container": func(mock string) []string { return []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI", mock + "/role"} },
		"web identity": func(mock string) []string {
			return []string{"AWS_ENDPOINT_URL_STS", mock, "AWS_WEB_IDENTITY_TOKEN_FILE", token, "AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/r"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			sign := keyed(t)
			var issued atomic.Int32
			var lasting atomic.Bool
			mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				expiry := time.Now().Add(refreshEarly / 2).UTC()
				if lasting.Load() {
					expiry = expiry.Add(time.Hour)
				}
				switch {
				case r.Method == http.MethodPut:
					w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "600")
					fmt.Fprint(w, "token")
				case r.Method == http.MethodPost:
					fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
						<AccessKeyId>key%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
						<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
						issued.Add(1), expiry.Format(time.RFC3339))
				case strings.HasSuffix(r.URL.Path, "/role"):
					fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "key%d", "SecretAccessKey": "s", "Token": "t", "Expiration": %q}`,
						issued.Add(1), expiry.Format(time.RFC3339))
				default:
					fmt.Fprint(w, "role")
				}
			}))
			defer mock.Close()
			for settings := environment(mock.URL); len(settings) > 0; settings = settings[2:] {
				t.Setenv(settings[0], settings[1])
			}
			expiring, err := sign()
			must(t, err)
			lasting.Store(true)
			fresh, err := sign()
			must(t, err)
			if again, err := sign(); fresh == expiring || again != fresh {
				t.Errorf("signed with %s, %s, %s: %v", expiring, fresh, again, err)
			}
		})
	}
}

func TestCredentials_OfAProfileAreReloadedWhenTheyExpire(t *testing.T) {
	sign, file := keyed(t), filepath.Join(t.TempDir(), "credentials")
	rotate := func(id string) {
		must(t, os.WriteFile(file, []byte("[lake]\naws_access_key_id = "+id+"\naws_secret_access_key = s\n"), 0o600))
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_PROFILE", "lake")
	rotate("expired")
	_, err := open("s3://bucket")
	must(t, err)
	rotate("rotated")
	if key, err := sign(); key != "rotated" {
		t.Errorf("signed with %q: %v", key, err)
	}
}

func TestCredentials_AreRequiredUnlessAccessIsAnonymous(t *testing.T) {
	sign := keyed(t)
	if _, err := sign(); !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "AWS_NO_SIGN_REQUEST") {
		t.Error(err)
	}
	t.Setenv("AWS_NO_SIGN_REQUEST", "true")
	if key, err := sign(); key != "" || err != nil {
		t.Errorf("signed with %q: %v", key, err)
	}
}
