package awsauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Identity says which credentials to use. The zero value is the process's own.
type Identity struct {
	Profile string
	// RoleARN is a role to assume, with RoleKeys or else with the process's own credentials.
	RoleARN, SessionName, ExternalID string
	RoleKeys                         Credentials
	STSRegion                        string // empty for the global endpoint
	UseFIPS                          bool
}

// globalRegion is the name of the global endpoint of STS.
const globalRegion = "aws-global"

// Check fails if the identity's STS region could lead anywhere but to Amazon.
func (id Identity) Check() error {
	isGlobal := id.STSRegion == "" || id.STSRegion == globalRegion
	if isGlobal && id.UseFIPS {
		return errors.New("the FIPS endpoints of STS need a region")
	}
	if !isGlobal && !regionName.MatchString(id.STSRegion) {
		return errors.New("the region of STS must be a name such as eu-west-1")
	}
	return nil
}

// sts returns the URL of STS, and the region for which its requests are signed.
func (id Identity) sts() (endpoint, region string) {
	endpoint, region = "https://sts.amazonaws.com", "us-east-1"
	if id.STSRegion != "" && id.STSRegion != globalRegion {
		service, domain := "sts", "amazonaws.com"
		if region = id.STSRegion; id.UseFIPS && !strings.HasPrefix(region, "us-gov-") { // GovCloud has no others
			service = "sts-fips"
		}
		if strings.HasPrefix(region, "cn-") {
			domain += ".cn"
		}
		endpoint = "https://" + service + "." + region + "." + domain
	}
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), endpoint), region
}

// Credentials returns the identity's current credentials. It never falls back to another identity.
func (id Identity) Credentials(ctx context.Context) (c Credentials, err error) {
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	switch c = id.RoleKeys; {
	case id.Profile != "":
		if c = readProfile(id.Profile).Value; c.AccessKeyID == "" || c.SecretAccessKey == "" {
			err = errors.New("the shared credentials file has no keys for that profile; for SSO or credential_process, " +
				"set the variables that aws configure export-credentials prints, and name no profile")
		}
	case c.AccessKeyID == "":
		c, err = LookUp(ctx, http.ProxyFromEnvironment)
	}
	if err != nil || id.RoleARN == "" {
		return c, err
	}
	endpoint, region := id.sts()
	role := &credentials.STSAssumeRole{STSEndpoint: endpoint, Options: credentials.STSAssumeRoleOptions{
		AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken, Location: region,
		RoleARN: id.RoleARN, RoleSessionName: id.SessionName, ExternalID: id.ExternalID,
	}}
	client := &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	if c, err = role.RetrieveWithCredContext(&credentials.CredContext{Client: client, Context: ctx}); err != nil || c.AccessKeyID == "" {
		return Credentials{}, fmt.Errorf("assume the role at %s: %w", endpoint, cmp.Or(err, errors.New("no access key")))
	}
	return c, nil
}
