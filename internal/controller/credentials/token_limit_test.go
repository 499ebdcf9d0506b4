package credentials

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestTokensAreBounded(t *testing.T) {
	var next byte
	newID := func() uuid.UUID { next++; return uuid.UUID{next} }
	now := func() time.Time { return time.Unix(0, 0) }
	tokens := NewTokens(slog.New(slog.DiscardHandler), timeline.NewRegistry(), TokenConfig{Secret: "s"}, now, newID)
	req := protocol.NewCreateDelegationTokenRequest()
	renewers := []protocol.CreateDelegationTokenRequestCreatableRenewers{
		{PrincipalType: userType, PrincipalName: strings.Repeat("x", 30_000)},
	}
	req.Renewers = slices.Repeat(renewers, 1000)
	create := func() (*metadata.DelegationTokenRecord, error) {
		return tokens.Create(req, "User:a", "User:a", metadata.LatestVersion)
	}
	var last *metadata.DelegationTokenRecord
	for range 2 { // each token takes 30 MB
		var err error
		if last, err = create(); err != nil {
			t.Fatal(err)
		}
		tokens.Replay(last)
		tokens.Replay(last) // a renewal takes no more memory
	}
	_, err := create()
	if kerr.Code(err) != kerr.ThrottlingQuotaExceeded.Code {
		t.Errorf("a third token: %v", err)
	}
	tokens.ReplayRemove(&metadata.RemoveDelegationTokenRecord{TokenId: last.TokenId})
	if _, err := create(); err != nil {
		t.Errorf("after a token has expired: %v", err)
	}
}
