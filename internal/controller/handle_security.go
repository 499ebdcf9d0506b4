package controller

import (
	"errors"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/quotas"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// AlterUserScramCredentials handles API key 51, version 0 (KIP-554).
//
// Errors for each user: NOT_CONTROLLER, DUPLICATE_RESOURCE, UNSUPPORTED_VERSION,
// UNACCEPTABLE_CREDENTIAL (the name or the iterations), UNSUPPORTED_SASL_MECHANISM,
// RESOURCE_NOT_FOUND, POLICY_VIOLATION (the deletion of this node's own login).
func (c *Controller) AlterUserScramCredentials(ctx *rpc.Context, req *protocol.AlterUserScramCredentialsRequest,
	respond func(*protocol.AlterUserScramCredentialsResponse)) {
	appendWrite(c, "alterUserScramCredentials", noTimeout,
		func() (operation.Result[*protocol.AlterUserScramCredentialsResponse], error) {
			return c.state.scram.Alter(req, c.state.features.MetadataVersion(), c.state.tokens, ctx.Principal), nil
		}, nil, func(resp *protocol.AlterUserScramCredentialsResponse, err error) {
			if err != nil {
				resp = credentials.ScramErrorResponse(req, err)
			}
			respond(resp)
		})
}

// AlterClientQuotas handles API key 49, versions 0–1 (KIP-546).
//
// Errors for each entity: NOT_CONTROLLER, INVALID_REQUEST, POLICY_VIOLATION.
func (c *Controller) AlterClientQuotas(ctx *rpc.Context, req *protocol.AlterClientQuotasRequest,
	respond func(*protocol.AlterClientQuotasResponse)) {
	appendWrite(c, "alterClientQuotas", noTimeout, func() (operation.Result[*protocol.AlterClientQuotasResponse], error) {
		return c.state.quotas.Alter(req, ctx.Principal)
	}, nil, func(resp *protocol.AlterClientQuotasResponse, err error) {
		if err != nil {
			resp = quotas.ErrorResponse(req, err)
		}
		respond(resp)
	})
}

var errNoAuthorizer = operation.Rejectf(kerr.SecurityDisabled,
	"this controller has no authorizer, so it stores no ACLs; set authorizer.class.name on all nodes")

// CreateAcls handles API key 30, versions 1–3. Version 1 adds pattern types (KIP-290), and version
// 3 user resources (KIP-373).
//
// Errors: NOT_CONTROLLER, SECURITY_DISABLED, INVALID_REQUEST, POLICY_VIOLATION.
func (c *Controller) CreateAcls(ctx *rpc.Context, req *protocol.CreateAclsRequest,
	respond func(*protocol.CreateAclsResponse)) {
	appendWrite(c, "createAcls", noTimeout, func() (operation.Result[*protocol.CreateAclsResponse], error) {
		if !c.cfg.HasAuthorizer {
			return operation.Result[*protocol.CreateAclsResponse]{}, errNoAuthorizer
		}
		return c.state.acls.Create(req, c.state.features.MetadataVersion(), c.state.configs.ACLOwners(), ctx.Principal)
	}, nil, func(resp *protocol.CreateAclsResponse, err error) {
		if err != nil {
			resp = protocol.NewCreateAclsResponse()
			for range req.Creations {
				var result protocol.CreateAclsResponseAclCreationResult
				result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
				resp.Results = append(resp.Results, result)
			}
		}
		respond(resp)
	})
}

// DescribeAcls handles API key 29, versions 1–3 (KIP-140), on a controller without an authorizer.
// It always returns SECURITY_DISABLED. With an authorizer, authz.DescribeAcls responds instead.
func (c *Controller) DescribeAcls(_ *rpc.Context, _ *protocol.DescribeAclsRequest,
	respond func(*protocol.DescribeAclsResponse)) {
	resp := protocol.NewDescribeAclsResponse()
	resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(errNoAuthorizer)
	respond(resp)
}

// DeleteAcls handles API key 31, versions 1–3. Its versions and errors are those of CreateAcls.
func (c *Controller) DeleteAcls(ctx *rpc.Context, req *protocol.DeleteAclsRequest,
	respond func(*protocol.DeleteAclsResponse)) {
	appendWrite(c, "deleteAcls", noTimeout, func() (operation.Result[*protocol.DeleteAclsResponse], error) {
		if !c.cfg.HasAuthorizer {
			return operation.Result[*protocol.DeleteAclsResponse]{}, errNoAuthorizer
		}
		return c.state.acls.Delete(req, ctx.Principal)
	}, nil, func(resp *protocol.DeleteAclsResponse, err error) {
		if err != nil {
			resp = protocol.NewDeleteAclsResponse()
			for range req.Filters {
				var result protocol.DeleteAclsResponseDeleteAclsFilterResult
				result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
				resp.FilterResults = append(resp.FilterResults, result)
			}
		}
		respond(resp)
	})
}

// checkTokenRequest rejects token requests from anonymous connections and from connections that
// logged in with a token. For a forwarded request, the broker has checked the connection.
func (c *Controller) checkTokenRequest(ctx *rpc.Context) error {
	if !ctx.TokenAuthenticated && (ctx.Authenticated || c.isForwarded(ctx)) {
		return nil
	}
	return operation.Reject(kerr.DelegationTokenRequestNotAllowed)
}

// CreateDelegationToken handles API key 38, versions 1–3 (KIP-48). Version 3 creates tokens for
// other owners (KIP-373).
//
// Errors: NOT_CONTROLLER, DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DELEGATION_TOKEN_AUTH_DISABLED,
// UNSUPPORTED_VERSION, INVALID_PRINCIPAL_TYPE (a renewer), THROTTLING_QUOTA_EXCEEDED.
func (c *Controller) CreateDelegationToken(ctx *rpc.Context, req *protocol.CreateDelegationTokenRequest,
	respond func(*protocol.CreateDelegationTokenResponse)) {
	requester, version := ctx.Principal, ctx.APIVersion
	owner := tokenOwner(req, requester)
	deniedErr := c.checkTokenRequest(ctx)
	appendWrite(c, "createDelegationToken", noTimeout, func() (operation.Result[*metadata.DelegationTokenRecord], error) {
		if deniedErr != nil {
			return operation.Result[*metadata.DelegationTokenRecord]{}, deniedErr
		}
		r, err := c.state.tokens.Create(req, owner, requester, c.state.features.MetadataVersion())
		if err != nil {
			return operation.Result[*metadata.DelegationTokenRecord]{}, err
		}
		return operation.Atomic(r, metadata.Versioned{Record: r}), nil
	}, nil, func(r *metadata.DelegationTokenRecord, err error) {
		resp := protocol.NewCreateDelegationTokenResponse()
		resp.PrincipalType, resp.PrincipalName, _ = strings.Cut(owner, ":")
		if version >= 3 {
			resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName, _ = strings.Cut(requester, ":")
		}
		if err != nil {
			resp.ErrorCode, _ = operation.CodeAndMessage(err)
			timestamp := errorTimestamp(err)
			resp.IssueTimestampMs, resp.ExpiryTimestampMs, resp.MaxTimestampMs = timestamp, timestamp, timestamp
		} else {
			resp.IssueTimestampMs, resp.ExpiryTimestampMs = r.IssueTimestamp, r.ExpirationTimestamp
			resp.MaxTimestampMs = r.MaxTimestamp
			resp.TokenId, resp.Hmac = r.TokenId, credentials.TokenHMAC(c.cfg.Tokens.Secret, r.TokenId)
		}
		respond(resp)
	})
}

// RenewDelegationToken handles API key 39, versions 1–2 (KIP-48).
//
// Errors: NOT_CONTROLLER, DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, DELEGATION_TOKEN_AUTH_DISABLED,
// UNSUPPORTED_VERSION, DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_EXPIRED,
// DELEGATION_TOKEN_OWNER_MISMATCH.
func (c *Controller) RenewDelegationToken(ctx *rpc.Context, req *protocol.RenewDelegationTokenRequest,
	respond func(*protocol.RenewDelegationTokenResponse)) {
	principal, deniedErr := ctx.Principal, c.checkTokenRequest(ctx)
	appendWrite(c, "renewDelegationToken", noTimeout, func() (operation.Result[int64], error) {
		if deniedErr != nil {
			return operation.Result[int64]{}, deniedErr
		}
		return c.state.tokens.Renew(req, principal, c.state.features.MetadataVersion())
	}, nil, func(expiry int64, err error) {
		resp := protocol.NewRenewDelegationTokenResponse()
		resp.ErrorCode, _ = operation.CodeAndMessage(err)
		resp.ExpiryTimestampMs = expiry
		if err != nil {
			resp.ExpiryTimestampMs = errorTimestamp(err)
		}
		respond(resp)
	})
}

// ExpireDelegationToken handles API key 40, versions 1–2 (KIP-48). Its errors are those of
// RenewDelegationToken.
func (c *Controller) ExpireDelegationToken(ctx *rpc.Context, req *protocol.ExpireDelegationTokenRequest,
	respond func(*protocol.ExpireDelegationTokenResponse)) {
	principal, deniedErr := ctx.Principal, c.checkTokenRequest(ctx)
	appendWrite(c, "expireDelegationToken", noTimeout, func() (operation.Result[int64], error) {
		if deniedErr != nil {
			return operation.Result[int64]{}, deniedErr
		}
		return c.state.tokens.Expire(req, principal, c.state.features.MetadataVersion())
	}, nil, func(expiry int64, err error) {
		resp := protocol.NewExpireDelegationTokenResponse()
		resp.ErrorCode, _ = operation.CodeAndMessage(err)
		resp.ExpiryTimestampMs = expiry
		if err != nil {
			resp.ExpiryTimestampMs = errorTimestamp(err)
		}
		respond(resp)
	})
}

// errorTimestamp returns the value that Kafka puts into the timestamps of a failed token response.
func errorTimestamp(err error) int64 {
	if errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		return -1
	}
	return 0
}

// tokenOwner returns the owner that a request names, or else the requester.
func tokenOwner(req *protocol.CreateDelegationTokenRequest, requester string) string {
	if req.OwnerPrincipalName == nil || *req.OwnerPrincipalName == "" {
		return requester
	}
	principalType := ""
	if req.OwnerPrincipalType != nil {
		principalType = *req.OwnerPrincipalType
	}
	return principalType + ":" + *req.OwnerPrincipalName
}
