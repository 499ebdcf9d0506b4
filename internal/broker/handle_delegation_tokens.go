package broker

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// tokensAllowed reports whether a client may use the token APIs: it must have authenticated, and
// not with a token (KIP-48).
func (b *Broker) tokensAllowed(ctx *rpc.Context) bool {
	return ctx.Authenticated && !ctx.TokenAuthenticated
}

// CreateDelegationToken handles API key 38, versions 1–3 (KIP-48), by forwarding it. v3 adds
// tokens for other owners (KIP-373). If tokensAllowed rejects the client, the broker does not
// forward the request but fails it with DELEGATION_TOKEN_REQUEST_NOT_ALLOWED.
func (b *Broker) CreateDelegationToken(
	ctx *rpc.Context, req *protocol.CreateDelegationTokenRequest, respond func(*protocol.CreateDelegationTokenResponse),
) {
	if b.tokensAllowed(ctx) {
		b.Forward(ctx, req, func(r protocol.Response) { respond(r.(*protocol.CreateDelegationTokenResponse)) })
		return
	}
	resp := protocol.NewCreateDelegationTokenResponse()
	resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
	kind, name, _ := strings.Cut(ctx.Principal, ":")
	if ctx.APIVersion >= 3 {
		resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = kind, name
	}
	// The response names the token's owner, which is the requester unless the request names
	// another.
	if req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		name = *req.OwnerPrincipalName
		kind = coordinator.StringOrEmpty(req.OwnerPrincipalType)
	}
	resp.PrincipalType, resp.PrincipalName = kind, name
	resp.IssueTimestampMs, resp.ExpiryTimestampMs, resp.MaxTimestampMs = -1, -1, -1
	respond(resp)
}

// RenewDelegationToken handles API key 39, versions 1–2, like CreateDelegationToken.
func (b *Broker) RenewDelegationToken(
	ctx *rpc.Context, req *protocol.RenewDelegationTokenRequest, respond func(*protocol.RenewDelegationTokenResponse),
) {
	if b.tokensAllowed(ctx) {
		b.Forward(ctx, req, func(r protocol.Response) { respond(r.(*protocol.RenewDelegationTokenResponse)) })
		return
	}
	resp := protocol.NewRenewDelegationTokenResponse()
	resp.ErrorCode, resp.ExpiryTimestampMs = kerr.DelegationTokenRequestNotAllowed.Code, -1
	respond(resp)
}

// ExpireDelegationToken handles API key 40, versions 1–2, like CreateDelegationToken.
func (b *Broker) ExpireDelegationToken(
	ctx *rpc.Context, req *protocol.ExpireDelegationTokenRequest, respond func(*protocol.ExpireDelegationTokenResponse),
) {
	if b.tokensAllowed(ctx) {
		b.Forward(ctx, req, func(r protocol.Response) { respond(r.(*protocol.ExpireDelegationTokenResponse)) })
		return
	}
	resp := protocol.NewExpireDelegationTokenResponse()
	resp.ErrorCode, resp.ExpiryTimestampMs = kerr.DelegationTokenRequestNotAllowed.Code, -1
	respond(resp)
}

// DescribeDelegationToken handles API key 41, versions 1–3 (KIP-48). v3 adds each token's
// requester (KIP-373). It returns the tokens that the client owns, may renew or may describe,
// filtered by owner if the request lists any.
//
// Errors: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, and DELEGATION_TOKEN_AUTH_DISABLED without
// delegation.token.secret.key.
func (b *Broker) DescribeDelegationToken(
	ctx *rpc.Context, req *protocol.DescribeDelegationTokenRequest, respond func(*protocol.DescribeDelegationTokenResponse),
) {
	resp := protocol.NewDescribeDelegationTokenResponse()
	secret := b.cfg.String("delegation.token.secret.key")
	switch {
	case !b.tokensAllowed(ctx):
		resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
	case secret == "":
		resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
	default:
		owners := map[string]bool{}
		for _, o := range req.Owners {
			owners[o.PrincipalType+":"+o.PrincipalName] = true
		}
		for token := range b.Image().DelegationTokens.All() {
			requested := req.Owners == nil || owners[token.Owner] ||
				slices.ContainsFunc(token.Renewers, func(renewer string) bool { return owners[renewer] })
			if requested && (ownsOrRenews(token, ctx.Principal) ||
				ctx.May(acl.Describe, acl.ResourceDelegationToken, token.TokenId) ||
				ctx.May(acl.DescribeTokens, acl.ResourceUser, token.Owner)) {
				resp.Tokens = append(resp.Tokens, describedToken(token, secret, ctx.APIVersion))
			}
		}
	}
	respond(resp)
}

func ownsOrRenews(token *metadata.DelegationTokenRecord, principal string) bool {
	return token.Owner == principal || slices.Contains(token.Renewers, principal)
}

func describedToken(
	token *metadata.DelegationTokenRecord, secret string, version int16,
) protocol.DescribeDelegationTokenResponseDescribedDelegationToken {
	t := protocol.DescribeDelegationTokenResponseDescribedDelegationToken{
		IssueTimestamp: token.IssueTimestamp, ExpiryTimestamp: token.ExpirationTimestamp, MaxTimestamp: token.MaxTimestamp,
		TokenId: token.TokenId, Hmac: credentials.TokenHMAC(secret, token.TokenId),
	}
	t.PrincipalType, t.PrincipalName, _ = strings.Cut(token.Owner, ":")
	if version >= 3 {
		t.TokenRequesterPrincipalType, t.TokenRequesterPrincipalName, _ = strings.Cut(token.Requester, ":")
	}
	for _, p := range token.Renewers {
		kind, name, _ := strings.Cut(p, ":")
		t.Renewers = append(t.Renewers,
			protocol.DescribeDelegationTokenResponseDescribedDelegationTokenRenewer{PrincipalType: kind, PrincipalName: name})
	}
	return t
}
