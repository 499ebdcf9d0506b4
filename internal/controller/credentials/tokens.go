package credentials

import (
	"crypto/hmac"
	"crypto/sha512"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

// userType is the only principal type that may renew a token.
const userType = "User"

// TokenConfig holds the node's settings for delegation tokens.
type TokenConfig struct {
	Secret        string        // delegation.token.secret.key; tokens are disabled without it
	MaxLifetimeMs int64         // delegation.token.max.lifetime.ms
	RenewPeriodMs int64         // delegation.token.expiry.time.ms
	CheckInterval time.Duration // delegation.token.expiry.check.interval.ms
}

// TokenHMAC returns a token's password, which is its id signed with the cluster's secret.
func TokenHMAC(secret, id string) []byte {
	h := hmac.New(sha512.New, []byte(secret))
	h.Write([]byte(id))
	return h.Sum(nil)
}

// Tokens holds the delegation tokens (Kafka's DelegationTokenControlManager). The metadata log
// stores a token's id, while requests identify the token by its HMAC. Timestamps are Unix
// milliseconds.
type Tokens struct {
	// Decide returns the value of a setting, which the brokers' files can give. own is that of TokenConfig.
	Decide func(key string, own int64) int64

	logger *slog.Logger
	config TokenConfig
	now    func() time.Time
	newID  func() uuid.UUID
	byID   timeline.Map[string, *metadata.DelegationTokenRecord]
	byHMAC timeline.Map[string, string] // maps an HMAC to its token's id; empty if no secret is configured

	usedBytes *timeline.Value[int] // the sum of tokenBytes
}

// NewTokens returns a manager without tokens.
func NewTokens(logger *slog.Logger, registry *timeline.Registry, cfg TokenConfig, now func() time.Time,
	newID func() uuid.UUID) *Tokens {
	return &Tokens{
		Decide: func(_ string, own int64) int64 { return own },
		logger: logger, config: cfg, now: now, newID: newID,
		byID:   timeline.NewOrderedMap[string, *metadata.DelegationTokenRecord](registry),
		byHMAC: timeline.NewOrderedMap[string, string](registry),

		usedBytes: timeline.NewValue(registry, 0),
	}
}

// All iterates over the tokens in the order of their ids.
func (t *Tokens) All() iter.Seq2[string, *metadata.DelegationTokenRecord] { return t.byID.All() }

// Replay adds or replaces a token.
func (t *Tokens) Replay(r *metadata.DelegationTokenRecord) {
	t.releaseBytes(r.TokenId)
	t.usedBytes.Set(t.usedBytes.Get() + tokenBytes(r))
	t.byID.Put(r.TokenId, r)
	if t.config.Secret != "" {
		t.byHMAC.Put(string(TokenHMAC(t.config.Secret, r.TokenId)), r.TokenId)
	}
	t.logger.Debug("Replayed delegation token", "tokenId", r.TokenId, "owner", r.Owner)
}

// ReplayRemove removes a token.
func (t *Tokens) ReplayRemove(r *metadata.RemoveDelegationTokenRecord) {
	t.releaseBytes(r.TokenId)
	t.byID.Delete(r.TokenId)
	if t.config.Secret != "" {
		t.byHMAC.Delete(string(TokenHMAC(t.config.Secret, r.TokenId)))
	}
	t.logger.Debug("Replayed delegation token removal", "tokenId", r.TokenId)
}

// Create returns the record of a new token.
func (t *Tokens) Create(req *protocol.CreateDelegationTokenRequest, owner, requester string,
	version metadata.Version) (*metadata.DelegationTokenRecord, error) {
	if err := t.checkEnabled(version); err != nil {
		return nil, err
	}
	lifetime := t.Decide("delegation.token.max.lifetime.ms", t.config.MaxLifetimeMs)
	if req.MaxLifetimeMs > 0 {
		lifetime = min(lifetime, req.MaxLifetimeMs)
	}
	r := metadata.NewDelegationTokenRecord()
	r.Owner, r.Requester = owner, requester
	r.Renewers = []string{}
	for _, renewer := range req.Renewers {
		if renewer.PrincipalType != userType {
			return nil, operation.Reject(kerr.InvalidPrincipalType)
		}
		r.Renewers = append(r.Renewers, renewer.PrincipalType+":"+renewer.PrincipalName)
	}
	if err := t.checkCapacity(r); err != nil {
		return nil, err
	}
	now := t.nowMillis()
	r.TokenId = t.newID().String()
	r.IssueTimestamp, r.MaxTimestamp = now, duration.AddMillis(now, lifetime)
	r.ExpirationTimestamp = min(r.MaxTimestamp, duration.AddMillis(now, t.renewPeriodMs()))
	t.logger.Info("Created delegation token", "tokenId", r.TokenId, "owner", owner, "principal", requester)
	return r, nil
}

// Renew extends a token, at most to its maximum lifetime. The response is the new expiry time.
func (t *Tokens) Renew(req *protocol.RenewDelegationTokenRequest, principal string,
	version metadata.Version) (operation.Result[int64], error) {
	if err := t.checkEnabled(version); err != nil {
		return operation.Result[int64]{}, err
	}
	r, err := t.find(req.Hmac)
	if err != nil {
		return operation.Result[int64]{}, err
	}
	now := t.nowMillis()
	if isExpired(r, now) {
		return operation.Result[int64]{}, operation.Reject(kerr.DelegationTokenExpired)
	}
	if err := checkRenewer(r, principal); err != nil {
		return operation.Result[int64]{}, err
	}
	period := t.renewPeriodMs()
	if req.RenewPeriodMs > 0 {
		period = min(period, req.RenewPeriodMs)
	}
	expiry := min(r.MaxTimestamp, duration.AddMillis(now, period))
	t.logger.Debug("Renewed delegation token", "tokenId", r.TokenId, "owner", r.Owner, "principal", principal)
	return operation.Atomic(expiry, withExpiry(r, expiry)), nil
}

// Expire sets a token's expiry time, or removes the token if the requested period is negative. The
// response is the expiry time.
func (t *Tokens) Expire(req *protocol.ExpireDelegationTokenRequest, principal string,
	version metadata.Version) (operation.Result[int64], error) {
	if err := t.checkEnabled(version); err != nil {
		return operation.Result[int64]{}, err
	}
	r, err := t.find(req.Hmac)
	if err == nil {
		err = checkRenewer(r, principal)
	}
	if err != nil {
		return operation.Result[int64]{}, err
	}
	now := t.nowMillis()
	switch {
	case req.ExpiryTimePeriodMs < 0:
		t.logger.Info("Removed delegation token", "tokenId", r.TokenId, "owner", r.Owner, "principal", principal)
		return operation.Atomic(now, removalRecord(r.TokenId)), nil
	case isExpired(r, now):
		return operation.Result[int64]{}, operation.Reject(kerr.DelegationTokenExpired)
	}
	expiry := min(r.MaxTimestamp, duration.AddMillis(now, req.ExpiryTimePeriodMs))
	t.logger.Info("Changed the expiry of a delegation token",
		"tokenId", r.TokenId, "owner", r.Owner, "expiry", time.UnixMilli(expiry).UTC(), "principal", principal)
	return operation.Atomic(expiry, withExpiry(r, expiry)), nil
}

// RemoveExpired is an operation.Step that appends a removal record for each expired token. It
// returns false if the batch is full and it must be called again.
func (t *Tokens) RemoveExpired(records *[]metadata.Versioned) (done bool) {
	now := t.nowMillis()
	for id, r := range t.byID.All() {
		if !isExpired(r, now) {
			continue
		}
		if len(*records) >= operation.DefaultSliceChanges {
			return false
		}
		t.logger.Info("Removed delegation token", "tokenId", id, "owner", r.Owner, "reason", "expired")
		*records = append(*records, removalRecord(id))
	}
	return true
}

func (t *Tokens) checkEnabled(version metadata.Version) error {
	switch {
	case t.config.Secret == "":
		return operation.Reject(kerr.DelegationTokenAuthDisabled)
	case !version.DelegationTokens():
		return operation.Reject(kerr.UnsupportedVersion)
	}
	return nil
}

func (t *Tokens) nowMillis() int64 { return t.now().UnixMilli() }

func (t *Tokens) find(hmac []byte) (*metadata.DelegationTokenRecord, error) {
	id, ok := t.byHMAC.Get(string(hmac))
	if !ok {
		return nil, operation.Reject(kerr.DelegationTokenNotFound)
	}
	r, _ := t.byID.Get(id)
	return r, nil
}

func checkRenewer(r *metadata.DelegationTokenRecord, principal string) error {
	if r.Owner == principal || slices.Contains(r.Renewers, principal) {
		return nil
	}
	return operation.Reject(kerr.DelegationTokenOwnerMismatch)
}

func isExpired(r *metadata.DelegationTokenRecord, now int64) bool {
	return r.MaxTimestamp < now || r.ExpirationTimestamp < now
}

func withExpiry(r *metadata.DelegationTokenRecord, expiry int64) metadata.Versioned {
	next := *r
	next.ExpirationTimestamp = expiry
	return metadata.Versioned{Record: &next}
}

func removalRecord(id string) metadata.Versioned {
	r := metadata.NewRemoveDelegationTokenRecord()
	r.TokenId = id
	return metadata.Versioned{Record: r}
}

func (t *Tokens) renewPeriodMs() int64 {
	return t.Decide("delegation.token.expiry.time.ms", t.config.RenewPeriodMs)
}
