package configs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// This file has what ottla users takes from configs.

// Mechanisms returns the SCRAM mechanisms for which a node knows a credential of the user.
func Mechanisms(ctx context.Context, node kmsg.Requestor, user string) (names []string, err error) {
	req := kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}}
	described, err := req.RequestWith(ctx, node)
	if err != nil {
		return nil, err
	}
	err = admin.AnswerError(described.ErrorCode, described.ErrorMessage)
	for _, u := range described.Results {
		if u.ErrorCode != kerr.ResourceNotFound.Code {
			err = cmp.Or(err, admin.AnswerError(u.ErrorCode, u.ErrorMessage))
		}
		for _, m := range scrams {
			if slices.ContainsFunc(u.CredentialInfos, func(c kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) bool {
				return c.Mechanism == m.code
			}) {
				names = append(names, m.name)
			}
		}
	}
	return names, err
}

// Users returns the names of all users with a SCRAM credential.
func Users(ctx context.Context, node kmsg.Requestor) (names []string, err error) {
	described, err := new(kmsg.DescribeUserSCRAMCredentialsRequest).RequestWith(ctx, node)
	if err != nil {
		return nil, err
	}
	for _, u := range described.Results {
		names = append(names, u.User)
	}
	return names, admin.AnswerError(described.ErrorCode, described.ErrorMessage)
}

// SetPassword creates or replaces a user's SCRAM credential.
func SetPassword(ctx context.Context, client *admin.Client, user, mechanism, password string) error {
	t := &configs{Client: client, names: []string{user}}
	return t.alterCredentials(ctx, map[string]string{mechanism: "password=" + password}, nil)
}

// DeleteCredentials deletes a user's SCRAM credentials. A request may name a user only once.
func DeleteCredentials(ctx context.Context, client *admin.Client, user string, mechanisms []string) error {
	t := &configs{Client: client, names: []string{user}}
	for _, mechanism := range mechanisms {
		if err := t.alterCredentials(ctx, nil, []string{mechanism}); err != nil {
			return err
		}
	}
	return nil
}

// DeleteQuotas deletes a user's quotas, also those for a client id of that user, and returns how many there were.
func DeleteQuotas(ctx context.Context, client *admin.Client, user string) (count int, err error) {
	for _, types := range [][]string{{entityUsers}, {entityUsers, entityClients}} {
		entries, err := (&configs{Client: client, types: types, names: []string{user}}).quotas(ctx)
		if err != nil {
			return count, fmt.Errorf("list the quotas: %w", err)
		}
		var removals []kmsg.AlterClientQuotasRequestEntry
		for _, entry := range entries {
			removals = append(removals, quotaRemoval(entry))
			count += len(entry.Values)
		}
		for batch := range slices.Chunk(removals, admin.ResourcesPerRequest) {
			if err := sendQuotas(ctx, client, batch); err != nil {
				return count, err
			}
		}
	}
	return count, nil
}

func quotaRemoval(entry kmsg.DescribeClientQuotasResponseEntry) (removal kmsg.AlterClientQuotasRequestEntry) {
	for _, e := range entry.Entity {
		removal.Entity = append(removal.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: e.Type, Name: e.Name})
	}
	for _, v := range entry.Values {
		removal.Ops = append(removal.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: v.Key, Remove: true})
	}
	return removal
}
