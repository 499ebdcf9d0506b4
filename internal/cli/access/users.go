package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/configs"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// NewUsers makes the command users.
func NewUsers(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "users",
		Short: "Give an application a login, or remove it",
		Long: `Give an application a SCRAM login with its ACLs and its client file, or remove all of that. These commands are short
for what ottla configs and ottla acls do, and keep no state of their own.`,
		Example: `  ottla users add shop --file shop.properties
  ottla users remove shop`,
		Args: command.UnknownSubcommand("add or remove"),
		RunE: func(*cobra.Command, []string) error { return command.Usage("name a subcommand: add or remove") },
	}
	add := &cobra.Command{
		Use:   "add NAME [flags]",
		Short: "Create a user with a random password, and print its client file",
		Long: `Create a SCRAM user with a random password, and print its client file, which has the only copy of that password.

The user may create, write and read the topics whose names begin with the prefix, and use such groups and transactional ids.
It may not delete a topic, or reconfigure a topic or a group. --allow grants more, as ottla acls can later. In its
NAME, a final * makes a prefix, and * alone stands for all names.

The file of --client connect is Java's, with the login repeated for a Kafka Connect worker's producers, consumers and admin
clients. That of --client json is for any other library. It has librdkafka's keys, and the CA in ssl.ca.pem.

With --from, a second cluster, such as a standby, gets the login of an existing client file, and the new file trusts both
clusters. The user may exist, and gets ACLs only if you give --prefix, --read-only or --allow.`,
		Example: `  ottla users add shop --file shop.properties
  ottla users add reports --prefix shop. --read-only --client librdkafka
  ottla users add billing --allow Read:topic:shop.orders --allow 'Delete:topic:billing.*' --client json
  ottla users add shop --leaked --file shop-new.properties
  ottla users add shop --from shop.properties --prefix shop. --file both.properties --command-config standby/admin.properties`,
		Args: oneName,
		RunE: func(cmd *cobra.Command, args []string) error { return addUser(cmd.Context(), s, cmd, args[0]) },
	}
	f := add.Flags()
	f.String("prefix", "", "the `text` with which the user's topics, groups and transactional ids begin (default: NAME and a dot)")
	f.Bool("read-only", false, "only let the user read those topics, in groups that begin with its own NAME and a dot")
	f.StringArray("allow", nil, "also grant `OPERATIONS:TYPE:NAME` on a topic, group or transactional-id, or OPERATIONS:cluster; may be repeated")
	f.String("client", javaClient, "the `library` to write the file for: java, which ottla's tools read too, librdkafka, connect or json")
	command.CompleteWith(add, "client", clientLibraries...)
	f.String("file", "", "write the client file to this new `file`, which only you can read, instead of printing it")
	f.String("listener", "", "the `name` of the listener to connect to, if several take SCRAM")
	f.Bool("new-password", false, "give an existing user a new password, and leave its ACLs alone")
	f.String("from", "", "take the password from this client `file` of another cluster, and write a copy that trusts both clusters")
	f.Bool("leaked", false, "like --new-password, and also close the user's connections and expire its delegation tokens")
	remove := &cobra.Command{
		Use:   "remove NAME [flags]",
		Short: "Delete a user with all its ACLs and quotas",
		Long:  "Delete a user's SCRAM credentials, which closes its connections, and then all its ACLs and quotas. Its topics and groups stay.",
		Args:  oneName,
		RunE:  func(cmd *cobra.Command, args []string) error { return removeUser(cmd.Context(), s, cmd, args[0]) },
	}
	admin.Flags(add)
	admin.Flags(remove)
	cmd.AddCommand(command.Declare(add, command.Changes), command.Declare(remove, command.Changes))
	return cmd
}

var (
	// userName leaves out *, which stands for all users, and a certificate's subject, such as CN=admin, whose rights the user would get.
	userName = regexp.MustCompile(`^[A-Za-z0-9][\w.@-]*$`)
	// prefixText does not begin with _, like the cluster's own topics.
	prefixText = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
)

func oneName(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return command.Usage("name one user")
	}
	if !userName.MatchString(args[0]) || args[0] == "ANONYMOUS" {
		return command.Usagef("user %q: a name has letters, digits and . _ - @, without User: in front, and is not ANONYMOUS; "+
			"for another principal, use ottla configs and ottla acls", args[0])
	}
	return nil
}

func isSet(cmd *cobra.Command, flag string) bool {
	value, _ := cmd.Flags().GetBool(flag)
	return value
}

// replacingFlag returns the flag that asks to replace an existing user's password, or "".
func replacingFlag(cmd *cobra.Command) string {
	for _, flag := range []string{"leaked", "new-password"} {
		if isSet(cmd, flag) {
			return flag
		}
	}
	return ""
}

// grants returns the ACLs of a new user, and the sentences that report them.
func grants(cmd *cobra.Command, user string) (all *aclEntries, report string, err error) {
	if all, err = prefixGrants(cmd, user); err != nil {
		return nil, "", err
	}
	report = strings.TrimSpace(describeGrants(all) + " " + describeAllowed(cmd))
	return all, report, addAllowed(cmd, user, all)
}

// prefixGrants returns the ACLs of --prefix and --read-only.
func prefixGrants(cmd *cobra.Command, user string) (*aclEntries, error) {
	all := &aclEntries{}
	if flag := replacingFlag(cmd); flag != "" {
		return all, command.RefuseTogether(cmd, flag, "prefix", "read-only", "allow")
	}
	if command.Given(cmd, "from") && !command.Given(cmd, "prefix") && !isSet(cmd, "read-only") {
		return all, nil // the default prefix could be more than the user has in the first cluster
	}
	prefix := user + "."
	if command.Given(cmd, "prefix") {
		prefix = command.Text(cmd, "prefix")
	}
	if !prefixText.MatchString(prefix) {
		return nil, command.Usagef("prefix %q is not the start of an application's topic; give --prefix with letters, digits and . _ - and no *, as in shop.", prefix)
	}
	allow := func(kind int8, prefix string, operations ...int8) {
		for _, operation := range operations {
			all.add(aclResource{kind, prefix, acl.Prefixed}, aclEntry{"User:" + user, "*", operation, acl.Allow})
		}
	}
	allow(acl.ResourceTopic, prefix, acl.Read, acl.Describe, acl.DescribeConfigs)
	if isReadOnly, _ := cmd.Flags().GetBool("read-only"); isReadOnly {
		// Read on the writer's groups would let this user move their offsets.
		allow(acl.ResourceGroup, user+".", acl.Read, acl.Describe, acl.DescribeConfigs)
		return all, nil
	}
	allow(acl.ResourceTopic, prefix, acl.Write, acl.Create)
	allow(acl.ResourceGroup, prefix, acl.Read, acl.Describe, acl.DescribeConfigs)
	allow(acl.ResourceTransactionalID, prefix, acl.Write, acl.Describe)
	return all, nil
}

// addUser creates the credential last, so that a run that has failed can be repeated, and an old password works until the new one is stored.
func addUser(ctx context.Context, s *command.Streams, cmd *cobra.Command, user string) error {
	if err := command.RefuseTogether(cmd, "from", "client", "new-password"); err != nil {
		return err
	}
	wanted, rights, err := grants(cmd, user)
	if err != nil {
		return err
	}
	out, err := openClientFile(s, cmd, user)
	if err != nil {
		return err
	}
	defer out.discardIfInvalid()
	t := &acls{cmd: cmd}
	if t.Client, err = admin.Dial(ctx, s, cmd); err != nil {
		return err
	}
	defer t.Close()
	l, err := findLogin(ctx, t.Client, cmd)
	if err != nil {
		return err
	}
	l.user, l.password = user, rand.Text()
	if out.original != nil {
		if err := out.original.applyTo(l); err != nil {
			return err
		}
	}
	stale, err := t.checkExistence(ctx, l)
	if err != nil {
		return err
	}
	earlier, err := t.checkRights(ctx, user, wanted)
	if err != nil {
		return err
	}
	if err := out.write(l); err != nil {
		return fmt.Errorf("write the client file: %w. Nothing was changed", err)
	}
	if err := t.change(ctx, wanted, t.create).Err("resource"); err != nil {
		return fmt.Errorf("user %s was not created, because its ACLs were not: %w", user, err)
	}
	if isSet(cmd, "leaked") {
		return t.replaceLeaked(ctx, l, out)
	}
	err = configs.SetPassword(ctx, t.Client, user, l.mechanism, l.password)
	if err := out.noteResult(user, err, "new-password"); err != nil {
		return err
	}
	if err := configs.DeleteCredentials(ctx, t.Client, user, stale); err != nil {
		return fmt.Errorf("the old password of %s still works with %s: %w", user, stale[0], err)
	}
	t.awaitBrokers(ctx, l)
	if out.original != nil {
		reportCopied(s, l, out, rights)
	} else {
		reportAdded(s, user, rights)
	}
	if earlier > 0 {
		fmt.Fprintf(s.Err, "It also has %s from before; see ottla acls --list --principal User:%s\n", plural.Count(earlier, "ACL"), user)
	}
	return nil
}

// noteResult keeps the file unless the cluster has refused its password, and words the error. flag repeats the change.
func (c *clientFile) noteResult(user string, err error, flag string) error {
	if isRefusal(err) {
		return fmt.Errorf("set the password of %s: %w", user, err)
	}
	c.mayBeValid = true
	if err != nil && c.original != nil {
		return fmt.Errorf("set the password of %s: the result is unknown: %w. Repeat this command with another --file", user, err)
	}
	if err != nil {
		return fmt.Errorf("set the password of %s: the result is unknown: %w. Keep %s and any earlier client file until you have seen which one logs in, "+
			"or set another password with --%s", user, err, c.name(), flag)
	}
	return nil
}

// isRefusal reports whether the cluster has certainly not stored a password. After a timeout, an interruption or a
// change of the controller, it may still do so.
func isRefusal(err error) bool {
	refusals := []error{kerr.ClusterAuthorizationFailed, kerr.UnacceptableCredential, kerr.UnsupportedSaslMechanism, kerr.UnsupportedVersion, kerr.PolicyViolation}
	return !admin.OutcomeUnknown(err) && slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// checkExistence returns the other mechanisms for which the user's old password would still work.
func (t *acls) checkExistence(ctx context.Context, l *login) (stale []string, err error) {
	mechanisms, err := configs.Mechanisms(ctx, t, l.user)
	switch flag := replacingFlag(t.cmd); {
	case err != nil:
		return nil, fmt.Errorf("look up user %s: %w", l.user, err)
	case len(mechanisms) > 0 && flag == "" && !command.Given(t.cmd, "from"):
		return nil, fmt.Errorf("user %s exists, and the cluster cannot show its password; add --new-password to replace that, or use ottla acls to grant more", l.user)
	case len(mechanisms) == 0 && flag != "":
		return nil, fmt.Errorf("user %s does not exist; leave out --%s to create it", l.user, flag)
	}
	return slices.DeleteFunc(mechanisms, func(m string) bool { return m == l.mechanism }), nil
}

// awaitBrokers gives all brokers a moment to learn of the user, because a client gives up at its first refused login.
func (t *acls) awaitBrokers(ctx context.Context, l *login) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	admin.Singly(ctx, admin.ToNodes(t.Client, func(id int32) int32 { return id }), l.brokers, func(n admin.Node, _ int32) (admin.Done, error) {
		for tries := 0; ; tries++ {
			known, err := configs.Mechanisms(ctx, n, l.user)
			if err != nil || len(known) > 0 || !admin.Pause(ctx, tries) {
				return admin.Done{}, nil // the user exists, whatever this broker says
			}
		}
	})
}

func reportAdded(s *command.Streams, user, rights string) {
	if rights == "" {
		fmt.Fprintf(s.Err, "User %s has a new password. Its open connections stay.\n", user)
		return
	}
	fmt.Fprintf(s.Err, "Created user %s. %s\n", user, rights)
}

func reportCopied(s *command.Streams, l *login, out *clientFile, rights string) {
	rights = cmp.Or(rights, "It got no ACL, because none of --prefix, --read-only and --allow was given.")
	fmt.Fprintf(s.Err, "User %s has the password of %s in this cluster too. %s\n", l.user, out.original.path, rights)
	fmt.Fprintf(s.Err, "To use this cluster, change only this line of %s: bootstrap.servers=%s\n", out.name(), strings.Join(l.servers, ","))
	if out.caFile != "" {
		fmt.Fprintf(s.Err, "The application also needs %s, which has the CAs of both clusters.\n", out.caFile)
	}
}

func describeGrants(granted *aclEntries) string {
	if len(granted.resources) == 0 {
		return ""
	}
	topics, groups := granted.resources[0], granted.resources[1]
	verbs := "read"
	if slices.ContainsFunc(granted.of[topics], func(e aclEntry) bool { return e.operation == acl.Write }) {
		verbs = "create, write and read"
	}
	return fmt.Sprintf("It may %s the topics %s*, and use the groups %s*.", verbs, topics.name, groups.name)
}

// removeUser deletes the credentials first: without its DENY entries, a user that can still log in could do more than before.
func removeUser(ctx context.Context, s *command.Streams, cmd *cobra.Command, user string) error {
	client, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer client.Close()
	mechanisms, err := configs.Mechanisms(ctx, client, user)
	if err != nil {
		return fmt.Errorf("look up user %s: %w", user, err)
	}
	if err := configs.DeleteCredentials(ctx, client, user, mechanisms); err != nil {
		return fmt.Errorf("delete the password of %s: %w", user, err)
	}
	entries, aclErr := deleteACLsOf(ctx, client, "User:"+user)
	quotas, quotaErr := configs.DeleteQuotas(ctx, client, user)
	if err := errors.Join(aclErr, quotaErr); err != nil {
		return fmt.Errorf("user %s has no password any more, but its ACLs or quotas remain: %w; run this command again as an administrator", user, err)
	}
	if len(mechanisms)+entries+quotas == 0 {
		return fmt.Errorf("user %s has no password, ACL or quota; ottla configs --describe --entity-type users lists the users", user)
	}
	removed := []string{plural.Count(len(mechanisms), "credential"), plural.Count(entries, "ACL"), plural.Count(quotas, "quota")}
	fmt.Fprintf(s.Out, "Removed user %s: %s.\n", user, strings.Join(removed, ", "))
	return checkTokens(ctx, client, user)
}

func deleteACLsOf(ctx context.Context, client *admin.Client, principal string) (count int, err error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Filters = deletionFilters(anyResource, nil)
	req.Filters[0].ResourceName, req.Filters[0].Principal = nil, &principal
	resp, err := client.Ask(ctx, "deleteAcls", req)
	if err != nil {
		return 0, err
	}
	var problems []error
	for _, result := range resp.(*kmsg.DeleteACLsResponse).Results {
		if result.ErrorCode != kerr.SecurityDisabled.Code { // a cluster without an authorizer has no ACLs
			problems = append(problems, admin.AnswerError(result.ErrorCode, result.ErrorMessage))
		}
		for _, m := range result.MatchingACLs {
			problems = append(problems, admin.AnswerError(m.ErrorCode, m.ErrorMessage))
		}
		count += len(result.MatchingACLs)
	}
	return count, errors.Join(problems...)
}

// checkTokens fails if the user can still log in with a delegation token. Only its owner and its renewers can expire one.
func checkTokens(ctx context.Context, client *admin.Client, user string) error {
	token, err := findToken(ctx, client, user)
	if token != "" {
		return fmt.Errorf("%s can still log in with the delegation token %s, with the rights of User:*; "+
			"let one of its renewers run ottla delegation-tokens --expire, or deny User:%[1]s everything with ottla acls", user, token)
	}
	return err
}

// findToken returns the id of a delegation token that the user owns, or "".
func findToken(ctx context.Context, client *admin.Client, user string) (id string, err error) {
	req := kmsg.DescribeDelegationTokenRequest{Owners: []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: user}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return "", fmt.Errorf("look for delegation tokens of %s: %w", user, err)
	}
	for _, token := range resp.TokenDetails {
		if token.PrincipalName == user {
			return token.TokenID, nil
		}
	}
	return "", nil
}
