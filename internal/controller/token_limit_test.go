package controller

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
	all := newTokens(slog.New(slog.DiscardHandler), TokenSettings{Secret: "s"}, func() time.Time { return time.Unix(0, 0) }, newID, timeline.NewRegistry())
	req := protocol.NewCreateDelegationTokenRequest()
	req.Renewers = slices.Repeat([]protocol.CreateDelegationTokenRequestCreatableRenewers{{PrincipalType: userType, PrincipalName: strings.Repeat("x", 30_000)}}, 1000)
	create := func() (*metadata.DelegationTokenRecord, error) {
		return all.create(req, "User:a", "User:a", metadata.LatestVersion)
	}
	var last *metadata.DelegationTokenRecord
	for range 2 { // of 30 MB each
		var err error
		if last, err = create(); err != nil {
			t.Fatal(err)
		}
		all.replay(last)
	}
	_, err := create()
	if code, _ := codeAndMessage(err); code != kerr.ThrottlingQuotaExceeded.Code {
		t.Errorf("a third token: %v", err)
	}
	all.replayRemove(&metadata.RemoveDelegationTokenRecord{TokenId: last.TokenId})
	if _, err := create(); err != nil {
		t.Errorf("after a token has expired: %v", err)
	}
}
