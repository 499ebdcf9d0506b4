package configs

import (
	"bytes"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/protocol"
)

// ReplaceLeakedPassword is SetPassword, and also asks the cluster to end the user's other credential, its tokens and its
// connections. Kafka only sets the password, so the caller must look for the returned mark with HasRevocationMark.
func ReplaceLeakedPassword(ctx context.Context, client *admin.Client, user, mechanism, password string) (mark []byte, err error) {
	u, err := scramMechanism(mechanism).credential(user, "password="+password)
	if err != nil {
		return nil, err
	}
	u.UnknownTags.Set(protocol.RevocationTag, nil)
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.Upsertions = append(req.Upsertions, u)
	return u.Salt, (&configs{Client: client}).sendCredentials(ctx, req)
}

// HasRevocationMark reports whether a broker has applied the ReplaceLeakedPassword that returned mark.
func HasRevocationMark(ctx context.Context, node kmsg.Requestor, user string, mark []byte) (has bool, err error) {
	req := kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}}
	req.UnknownTags.Set(protocol.RevocationTag, nil)
	described, err := req.RequestWith(ctx, node)
	if err != nil {
		return false, err
	}
	for _, u := range described.Results {
		for _, c := range u.CredentialInfos {
			c.UnknownTags.Each(func(tag uint32, value []byte) {
				if tag == protocol.RevocationTag && bytes.Equal(value, mark) {
					has = true
				}
			})
		}
	}
	return has, admin.AnswerError(described.ErrorCode, described.ErrorMessage)
}
