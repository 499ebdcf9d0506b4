package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env/awsauth"
	"github.com/ottla-io/ottla/internal/security/refresh"
)

// The classes of Amazon's library aws-msk-iam-auth.
const (
	iamPackage      = "software.amazon.msk.auth.iam."
	iamOAuthHandler = iamPackage + "IAMOAuthBearerLoginCallbackHandler"
)

const (
	// awsRenewal is how often credentials without an expiry are looked up again.
	awsRenewal = 5 * time.Minute
	// awsBackoff is the first pause after a failed lookup, and awsMaxBackoff the longest.
	awsBackoff, awsMaxBackoff = 250 * time.Millisecond, time.Second
)

var iamMechanism = mechanism{
	module: iamPackage + "IAMLoginModule", handlers: []string{iamPackage + "IAMClientCallbackHandler"},
	server: func(Options, map[string]string) (Server, error) {
		return nil, errors.New("only Amazon MSK can verify this mechanism; Ottla has its client side")
	},
	client: iamClient,
}

// AnyHost is the Options.CheckAWSHost of a tool, which acts for the owner of the credentials.
func AnyHost(string) error { return nil }

func iamClient(o Options, options map[string]string) (Client, error) {
	signerFor, err := o.awsSigners(options)
	return func(host string) ClientStep {
		sent := false
		return func([]byte) ([]byte, error) {
			if sent {
				return nil, nil
			}
			sent = true
			c, region, err := signerFor(host)
			if err != nil {
				return nil, err
			}
			return awsauth.MSKMessage(c, host, region, time.Now())
		}
	}, err
}

// iamTokens returns the source of OAUTHBEARER tokens that Amazon's callback handler stands for.
func iamTokens(o Options, options map[string]string) (func(host string) (string, error), error) {
	signerFor, err := o.awsSigners(options)
	return func(host string) (string, error) {
		c, region, err := signerFor(host)
		if err != nil {
			return "", err
		}
		return awsauth.MSKToken(c, region, time.Now())
	}, err
}

// awsSigners returns a function that gives the credentials and the region for a host. It looks for
// credentials only after a host has passed CheckAWSHost.
func (o Options) awsSigners(options map[string]string) (func(host string) (awsauth.Credentials, string, error), error) {
	if o.CheckAWSHost == nil {
		return nil, errors.New("AWS IAM logins are only for mirrors and tools")
	}
	id, err := o.awsIdentity(options)
	if err != nil {
		return nil, err
	}
	cache := refresh.Open(o.Lease, "", refresh.Source[awsauth.Credentials]{
		Dependency: refresh.AWS, Address: cmp.Or(id.RoleARN, id.Profile, "default"), Backoff: awsBackoff, MaxBackoff: awsMaxBackoff,
		Fetch: func(ctx context.Context, _ string) (refresh.Item[awsauth.Credentials], error) {
			c, err := id.Credentials(ctx)
			if err != nil {
				err = fmt.Errorf("get AWS credentials: %w", err)
			}
			wait := awsRenewal
			if !c.Expiration.IsZero() {
				wait = time.Until(c.Expiration) / 2
			}
			return refresh.Item[awsauth.Credentials]{Value: c, RenewAt: time.Now().Add(wait), Expires: c.Expiration}, err
		},
	})
	return func(host string) (c awsauth.Credentials, region string, err error) {
		if err = o.CheckAWSHost(host); err == nil {
			region, err = awsauth.Region(host)
		}
		if err == nil {
			c, err = cache.Get("")
		}
		return c, region, err
	}, nil
}

// awsIdentity reads the options of Amazon's login module.
func (o Options) awsIdentity(options map[string]string) (awsauth.Identity, error) {
	id := awsauth.Identity{SessionName: "aws-msk-iam-auth"} // the default of Amazon's library, which trust policies may name
	var useFIPS string
	fields := map[string]*string{
		"awsProfileName": &id.Profile, "awsRoleArn": &id.RoleARN, "awsRoleSessionName": &id.SessionName, "awsRoleExternalId": &id.ExternalID,
		"awsRoleAccessKeyId": &id.RoleKeys.AccessKeyID, "awsRoleSecretAccessKey": &id.RoleKeys.SecretAccessKey,
		"awsRoleSessionToken": &id.RoleKeys.SessionToken, "awsStsRegion": &id.STSRegion, "awsShouldUseFips": &useFIPS,
	}
	for _, key := range slices.Sorted(maps.Keys(options)) {
		switch {
		case fields[key] != nil:
			*fields[key] = options[key]
		case slices.Contains([]string{"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs", "awsAddDefaultProviders"}, key):
			o.Log.Warn("An option of the AWS login module has no effect", "option", key)
		default: // a misspelled role would log in as someone else
			return id, fmt.Errorf("the AWS login module has an option that Ottla does not know; it knows %s", strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
	}
	switch id.UseFIPS = strings.EqualFold(useFIPS, "true"); {
	case id.Profile != "" && id.RoleARN != "":
		return id, errors.New("awsProfileName and awsRoleArn name two identities; remove one")
	case (id.RoleKeys.AccessKeyID == "") != (id.RoleKeys.SecretAccessKey == ""), id.RoleKeys.AccessKeyID != "" && id.RoleARN == "":
		return id, errors.New("awsRoleAccessKeyId and awsRoleSecretAccessKey need each other, and awsRoleArn")
	}
	if err := id.Check(); err != nil {
		return id, fmt.Errorf("awsStsRegion: %w", err)
	}
	return id, nil
}
