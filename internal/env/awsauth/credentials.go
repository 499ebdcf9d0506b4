package awsauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Credentials are an access key, and its expiry if it has one.
type Credentials = credentials.Value

// LookupTimeout bounds a search for credentials.
const LookupTimeout = 10 * time.Second

// The variables of the AWS SDK that name a source of credentials.
const (
	webIdentityVariable      = "AWS_WEB_IDENTITY_TOKEN_FILE"
	profileVariable          = "AWS_PROFILE"
	instanceEndpointVariable = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
)

// containerRoleURI returns the URI from which an ECS task or EKS pod gets its credentials, or "".
func containerRoleURI() string {
	return cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
}

// HasNamedSource reports whether an environment variable names a source of credentials.
func HasNamedSource() bool {
	return cmp.Or(os.Getenv(webIdentityVariable), os.Getenv(profileVariable), containerRoleURI(), os.Getenv(instanceEndpointVariable)) != ""
}

// LookUp tries the sources in the order of the AWS SDK for Java.
//
// Only a web identity uses the proxy, for HTTPS to STS. The endpoints of a container and an instance
// are local and speak plain HTTP, so a proxy would see the token and the keys, or return its own role.
func LookUp(ctx context.Context, proxy func(*http.Request) (*url.URL, error)) (Credentials, error) {
	transport := &http.Transport{DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: LookupTimeout}
	from := func(source string, p credentials.Provider) (Credentials, error) {
		value, err := p.RetrieveWithCredContext(&credentials.CredContext{Client: client, Context: ctx})
		if err != nil || value.AccessKeyID == "" || value.SecretAccessKey == "" {
			return Credentials{}, fmt.Errorf("%s: %w", source, cmp.Or(err, errors.New("no access key")))
		}
		return value, nil
	}
	if value, err := from("environment", &credentials.EnvAWS{}); err == nil {
		return value, nil
	}
	if os.Getenv(webIdentityVariable) != "" {
		transport.Proxy = proxy
		return from("web identity role", &credentials.IAM{})
	}
	if value, err := from("AWS profile", readProfile(cmp.Or(os.Getenv(profileVariable), "default"))); err == nil || os.Getenv(profileVariable) != "" {
		return value, err
	}
	switch {
	case containerRoleURI() != "":
		return from("container role", &credentials.IAM{})
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return Credentials{}, errors.New("the settings and the environment have none, and AWS_EC2_METADATA_DISABLED is true")
	}
	return from("instance role", &credentials.IAM{Endpoint: strings.TrimSuffix(os.Getenv(instanceEndpointVariable), "/")})
}

// readProfile returns the static keys of a profile in the shared credentials file, if the profile
// has any. It parses the file itself, because the S3 library's reader would also run the profile's
// credential_process, and Ottla never starts another process.
func readProfile(profile string) *credentials.Static {
	home, _ := os.UserHomeDir()
	text, _ := os.ReadFile(cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(home, ".aws", "credentials")))
	keys, inProfile := map[string]string{}, false
	for line := range strings.Lines(string(text)) {
		if section, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			name, _, _ := strings.Cut(section, "]")
			inProfile = strings.TrimSpace(name) == profile
		} else if key, value, ok := strings.Cut(line, "="); ok && inProfile {
			keys[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return &credentials.Static{Value: credentials.Value{
		AccessKeyID: keys["aws_access_key_id"], SecretAccessKey: keys["aws_secret_access_key"], SessionToken: keys["aws_session_token"],
	}}
}
