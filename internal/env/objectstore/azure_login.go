package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/ottla-io/ottla/internal/env"
)

// noRetries leaves the retries to request.call.
var noRetries = policy.RetryOptions{MaxRetries: -1}

// logIn returns a client with the credentials that the options name, or else with the process's identity.
func (a *azure) logIn(o env.ObjectStoreOptions) (*container.Client, error) {
	login, options := o.Azure, &container.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: a.client, Retry: noRetries}}
	options.PerCallPolicies = []policy.Policy{startFrom{}}
	if login.ConnectionString != "" {
		client, err := container.NewClientFromConnectionString(login.ConnectionString, o.Bucket, options)
		if err == nil {
			_, err = url.Parse(client.URL())
		}
		if err != nil { // it may quote the secret
			return nil, errors.New("the Azure connection string is malformed; it needs AccountName and AccountKey, or BlobEndpoint and SharedAccessSignature")
		}
		return client, nil
	}
	endpoint, err := checkEndpoint(cmp.Or(o.Endpoint, "https://"+login.Account+".blob.core.windows.net"))
	if err != nil {
		return nil, err
	}
	address := endpoint + "/" + url.PathEscape(o.Bucket)
	switch {
	case login.Key != "":
		key, err := container.NewSharedKeyCredential(login.Account, login.Key)
		if err != nil {
			return nil, errors.New("the Azure account key is not in base64")
		}
		return container.NewClientWithSharedKeyCredential(address, key, options)
	case login.SASToken != "":
		query, err := url.ParseQuery(strings.TrimPrefix(login.SASToken, "?"))
		if err != nil || !query.Has("sig") {
			return nil, errors.New("the Azure SAS token must be the query of a URL, with the parameter sig")
		}
		return container.NewClientWithNoCredential(address+"?"+query.Encode(), options)
	case !strings.HasPrefix(endpoint, "https:"):
		return nil, errors.New("an Azure endpoint without HTTPS needs an account key or a SAS token")
	}
	identity, err := a.identity()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", env.ErrNoCredentials, err)
	}
	return container.NewClient(address, azureTokens{identity}, options)
}

// identity chooses by the SDK's environment variables, in the order of its default chain. That chain
// would go on to start Azure's command-line tools.
func (a *azure) identity() (azcore.TokenCredential, error) {
	options := azcore.ClientOptions{Transport: a.tokenClient(), Retry: noRetries}
	switch {
	case os.Getenv("AZURE_CLIENT_SECRET") != "", os.Getenv("AZURE_CLIENT_CERTIFICATE_PATH") != "":
		return azidentity.NewEnvironmentCredential(&azidentity.EnvironmentCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	case os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "":
		return azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	}
	// The endpoint of a managed identity is local and speaks plain HTTP, so a proxy would see the token.
	options.Transport = &http.Client{Transport: tokenRetries{&http.Transport{DisableKeepAlives: true}}, Timeout: tokenTimeout}
	managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
	if id := os.Getenv("AZURE_CLIENT_ID"); id != "" {
		managed.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(managed)
}

// azureTokens marks the failures of an identity as env.ErrNoCredentials, and puts them on one line.
type azureTokens struct{ identity azcore.TokenCredential }

func (t azureTokens) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := t.identity.GetToken(ctx, o)
	if err != nil {
		err = fmt.Errorf("%w: %s", env.ErrNoCredentials, strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), "--", "")), " "))
	}
	return token, err
}
