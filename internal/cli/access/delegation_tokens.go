package access

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewDelegationTokens makes the command delegation-tokens, which stands in for kafka-delegation-tokens.
func NewDelegationTokens(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delegation-tokens (--create | --renew | --expire | --describe) --command-config FILE [flags]",
		Short: "Create, renew, expire and describe delegation tokens",
		Long: `Create, renew, expire and describe delegation tokens, as kafka-delegation-tokens.sh does. These requests
need an authenticated user, so --command-config must give the login settings.`,
		Example: `  ottla delegation-tokens --create --max-life-time-period -1 --command-config client.properties
  ottla delegation-tokens --describe --command-config client.properties`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return delegationTokens(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	for _, action := range tokenActions {
		f.Bool(action.name, false, action.text)
	}
	f.StringArray("owner-principal", nil, "the `principal` that owns the token, as User:name; may be repeated with --describe")
	f.StringArray("renewer-principal", nil, "another `principal` that may renew the token; may be repeated")
	f.String("hmac", "", "the `hmac` of the token")
	f.String("max-life-time-period", "", "the token's maximum lifetime in `ms`; -1 for the broker's limit")
	f.String("renew-time-period", "", "the renewal period in `ms`; -1 for the broker's default")
	f.String("expiry-time-period", "", "expire the token after this many `ms`; -1 expires it at once")
	command.DeclareFlags(cmd, command.Prints, "describe")
	return command.Declare(cmd, command.Changes)
}

// tokenAction is an action with the flags that it needs, and those that it refuses.
type tokenAction struct {
	name, text     string
	needs, refuses []string
	run            func(context.Context, *tokens) error
}

var tokenActions = []tokenAction{
	{"create", "create a token", []string{"max-life-time-period"}, []string{"hmac", "renew-time-period", "expiry-time-period"}, createToken},
	{"renew", "extend a token's lifetime", []string{"hmac", "renew-time-period"},
		[]string{"renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"}, renewToken},
	{"expire", "expire a token", []string{"hmac", "expiry-time-period"},
		[]string{"renew", "max-life-time-period", "renew-time-period", "owner-principal"}, expireToken},
	{"describe", "describe tokens", nil, []string{"renew-time-period", "max-life-time-period",
		"hmac", "expiry-time-period"}, describeTokens},
}

// tokens is one run of the tool.
type tokens struct {
	*admin.Client
	cmd *cobra.Command
}

func delegationTokens(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	wanted := slices.DeleteFunc(slices.Clone(tokenActions), func(a tokenAction) bool { return !command.Given(cmd, a.name) })
	if len(wanted) != 1 {
		return command.Usage("choose one action: --create, --describe, --renew or --expire")
	}
	action := wanted[0]
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	if err := command.Require(cmd, append([]string{"command-config"}, action.needs...)...); err != nil {
		return err
	}
	if err := command.RefuseTogether(cmd, action.name, action.refuses...); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	return admin.Classed(action.run(ctx, &tokens{a, cmd}))
}

// principals are those of a flag, and how Java prints the list.
func (t *tokens) principals(name string) (list [][2]string, text string, err error) {
	all := command.Texts(t.cmd, name)
	for i, p := range all {
		all[i] = strings.TrimSpace(p)
		if err := checkPrincipal(all[i]); err != nil {
			return nil, "", err
		}
		kind, user, _ := strings.Cut(all[i], ":")
		list = append(list, [2]string{kind, user})
	}
	return list, "[" + strings.Join(all, ", ") + "]", nil
}

func createToken(ctx context.Context, t *tokens) error {
	renewers, text, err := t.principals("renewer-principal")
	if err != nil {
		return err
	}
	life, err := command.Int64(t.cmd, "max-life-time-period")
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Calling create token operation with renewers :%s , max-life-time-period :%d\n", text, life)
	owners, _, err := t.principals("owner-principal")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrCreateDelegationTokenRequest()
	req.MaxLifetimeMillis = life
	if len(owners) > 0 {
		req.OwnerPrincipalType, req.OwnerPrincipalName = &owners[0][0], &owners[0][1]
	}
	for _, p := range renewers {
		r := kmsg.NewCreateDelegationTokenRequestRenewer()
		r.PrincipalType, r.PrincipalName = p[0], p[1]
		req.Renewers = append(req.Renewers, r)
	}
	answer, err := t.Ask(ctx, "createDelegationToken", req)
	if err != nil {
		return err
	}
	created := answer.(*kmsg.CreateDelegationTokenResponse)
	if err := admin.AnswerError(created.ErrorCode, nil); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Created delegation token with tokenId : %s\n", created.TokenID)
	t.printHead()
	t.print(created.TokenID, created.HMAC, [2]string{created.PrincipalType, created.PrincipalName},
		[2]string{created.TokenRequesterPrincipalType, created.TokenRequesterPrincipalName}, renewers,
		created.IssueTimestamp, created.ExpiryTimestamp, created.MaxTimestamp)
	return nil
}

const tokenRow = "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n"

func (t *tokens) printHead() {
	fmt.Fprintf(t.Out, tokenRow, "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
}

func (t *tokens) print(id string, hmac []byte, owner, requester [2]string, renewers [][2]string, issued, expires, last int64) {
	names := make([]string, len(renewers))
	for i, p := range renewers {
		names[i] = p[0] + ":" + p[1]
	}
	fmt.Fprintf(t.Out, tokenRow, id, base64.StdEncoding.EncodeToString(hmac), owner[0]+":"+owner[1], requester[0]+":"+requester[1],
		"["+strings.Join(names, ", ")+"]", tokenDate(issued), tokenDate(expires), tokenDate(last))
}

// tokenDate is a time in milliseconds as the tool prints it, in local time.
func tokenDate(ms int64) string { return time.UnixMilli(ms).Format("2006-01-02T15:04") }

func renewToken(ctx context.Context, t *tokens) error {
	hmac, period, err := t.changed("renew", "renew-time-period")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrRenewDelegationTokenRequest()
	req.HMAC, req.RenewTimeMillis = hmac, period
	answer, err := t.Ask(ctx, "renewDelegationToken", req)
	if err != nil {
		return err
	}
	renewed := answer.(*kmsg.RenewDelegationTokenResponse)
	return t.printExpiry("renew", renewed.ErrorCode, renewed.ExpiryTimestamp)
}

func expireToken(ctx context.Context, t *tokens) error {
	hmac, period, err := t.changed("expire", "expiry-time-period")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrExpireDelegationTokenRequest()
	req.HMAC, req.ExpiryPeriodMillis = hmac, period
	answer, err := t.Ask(ctx, "expireDelegationToken", req)
	if err != nil {
		return err
	}
	expired := answer.(*kmsg.ExpireDelegationTokenResponse)
	return t.printExpiry("expire", expired.ErrorCode, expired.ExpiryTimestamp)
}

// changed reads which token to renew or expire, and for how long, and says so.
func (t *tokens) changed(action, flag string) ([]byte, int64, error) {
	text := command.Text(t.cmd, "hmac")
	period, err := command.Int64(t.cmd, flag)
	if err != nil {
		return nil, 0, err
	}
	fmt.Fprintf(t.Out, "Calling %s token operation with hmac :%s , %s-time-period :%d\n", action, text, action, period)
	hmac, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, 0, fmt.Errorf("--hmac is not Base64: %w", err)
	}
	return hmac, period, nil
}

func (t *tokens) printExpiry(action string, code int16, expires int64) error {
	if err := admin.AnswerError(code, nil); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Completed %s operation. New expiry date : %s", action, tokenDate(expires))
	return nil
}

func describeTokens(ctx context.Context, t *tokens) error {
	owners, text, err := t.principals("owner-principal")
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeDelegationTokenRequest()
	if len(owners) == 0 {
		fmt.Fprintln(t.Out, "Calling describe token operation for current user.")
	} else {
		fmt.Fprintf(t.Out, "Calling describe token operation for owners: %s\n", text)
	}
	for _, p := range owners {
		o := kmsg.NewDescribeDelegationTokenRequestOwner()
		o.PrincipalType, o.PrincipalName = p[0], p[1]
		req.Owners = append(req.Owners, o)
	}
	answer, err := t.Ask(ctx, "describeDelegationToken", req)
	if err != nil {
		return err
	}
	described := answer.(*kmsg.DescribeDelegationTokenResponse)
	if err := admin.AnswerError(described.ErrorCode, nil); err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Total number of tokens : %d", len(described.TokenDetails))
	t.printHead()
	for _, d := range described.TokenDetails {
		var renewers [][2]string
		for _, r := range d.Renewers {
			renewers = append(renewers, [2]string{r.PrincipalType, r.PrincipalName})
		}
		t.print(d.TokenID, d.HMAC, [2]string{d.PrincipalType, d.PrincipalName}, [2]string{d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName},
			renewers, d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp)
	}
	return nil
}
