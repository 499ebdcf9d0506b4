package access

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// NewACLs makes the command acls, which stands in for kafka-acls.
func NewACLs(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "acls (--add | --remove | --list) [flags]",
		Short: "Add, remove and list ACLs",
		Long: `Add, remove and list access control entries, as kafka-acls.sh does. The cluster must have an authorizer.

--producer and --consumer stand for the operations that such a client needs.`,
		Example: `  ottla acls --add --allow-principal User:alice --producer --topic orders
  ottla acls --add --allow-principal User:bob --consumer --topic orders --group billing
  ottla acls --list --topic orders
  ottla acls --remove --allow-principal User:bob --operation Read --topic orders`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return runACLs(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	admin.ControllerFlag(cmd)
	command.OfferJSON(s, cmd, "list")
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.Bool("add", false, "add entries")
	f.Bool("remove", false, "remove entries")
	f.Bool("list", false, "list entries")
	f.StringArray("topic", nil, "a `topic`, or * for all; this and the other resource flags may be repeated")
	f.StringArray("group", nil, "a consumer `group`")
	f.StringArray("transactional-id", nil, "a transactional `id`")
	f.StringArray("delegation-token", nil, "a delegation `token`")
	f.StringArray("user-principal", nil, "a `user` as a resource, on whose behalf tokens may be created")
	f.Bool("cluster", false, "the cluster as a resource")
	f.String("resource-pattern-type", "literal", "the pattern `type` of resource names: literal or prefixed; "+
		"with --list and --remove also any or match")
	command.CompleteWith(cmd, "resource-pattern-type", "literal", "prefixed", "any", "match")
	f.StringArray("operation", nil, "an `operation` (default All)")
	f.StringArray("allow-principal", nil, "a principal to allow, as `User:name`; User:* matches all users")
	f.StringArray("deny-principal", nil, "a principal to deny, as `User:name`; a denial overrides any permission")
	f.StringArray("allow-host", nil, "the `host` from which the principals are allowed (default: any)")
	f.StringArray("deny-host", nil, "the `host` from which the principals are denied (default: any)")
	f.StringArray("principal", nil, "list only entries of this `principal`")
	f.Bool("producer", false, "the operations that a producer needs on topics and transactional ids")
	f.Bool("consumer", false, "the operations that a consumer needs on topics and groups")
	f.Bool("idempotent", false, "with --producer: also allow idempotent writes")
	f.Bool("force", false, "remove without asking for confirmation")
	command.DeclareFlags(cmd, command.Prints, "list")
	return command.Declare(cmd, command.Changes)
}

// aclResource is a pattern of names of a type; the word in filters, too.
type aclResource struct {
	kind    int8
	name    string
	pattern int8
}

func (r aclResource) String() string {
	return fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", acl.ResourceText(r.kind), r.name, acl.PatternText(r.pattern))
}

// aclEntry is what an entry says of its resource.
type aclEntry struct {
	principal, host       string
	operation, permission int8
}

func (e aclEntry) String() string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)",
		e.principal, e.host, acl.OperationText(e.operation), acl.PermissionText(e.permission))
}

// aclEntries are those of several resources, in the order in which the resources came.
type aclEntries struct {
	resources []aclResource
	of        map[aclResource][]aclEntry
	has       map[binding]bool
}

func (e *aclEntries) add(r aclResource, list ...aclEntry) {
	if e.of == nil {
		e.of, e.has = map[aclResource][]aclEntry{}, map[binding]bool{}
	}
	if _, isKnown := e.of[r]; !isKnown {
		e.resources = append(e.resources, r)
		e.of[r] = nil
	}
	for _, one := range list {
		if !e.has[binding{r, one}] {
			e.has[binding{r, one}] = true
			e.of[r] = append(e.of[r], one)
		}
	}
}

// acls is one run of the tool.
type acls struct {
	*admin.Client
	cmd     *cobra.Command
	pattern int8
	replies *bufio.Reader // of the user; one for all questions, as it reads ahead
	removed removals
}

func runACLs(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := checkACLFlags(s, cmd); err != nil {
		return err
	}
	t := &acls{cmd: cmd, replies: bufio.NewReader(s.In)}
	err := func() (err error) {
		text := command.Text(cmd, "resource-pattern-type")
		if t.pattern = acl.ParsePattern(text); t.pattern == 0 {
			return fmt.Errorf("--resource-pattern-type: value '%s' is invalid; use literal, prefixed, any or match", text)
		}
		if t.Client, err = admin.Dial(ctx, s, cmd); err != nil {
			return err
		}
		defer t.Close()
		switch {
		case command.Given(cmd, "add"):
			return t.add(ctx)
		case command.Given(cmd, "remove"):
			return t.remove(ctx)
		}
		return t.list(ctx)
	}()
	if err == nil || command.IsUsage(err) {
		return err
	}
	return admin.FailWithClass(s, "Error while executing ACL command: ", err)
}

// checkACLFlags refuses combinations in Kafka's order.
func checkACLFlags(s *command.Streams, cmd *cobra.Command) error {
	has := func(name string) bool { return command.Given(cmd, name) }
	if has("bootstrap-server") && has("bootstrap-controller") {
		return command.Usage("--bootstrap-server cannot be combined with --bootstrap-controller")
	}
	if admin.Unaddressed(s, cmd) {
		return command.Usage("--bootstrap-server or --bootstrap-controller is required")
	}
	if len(command.GivenOf(cmd, "add", "remove", "list")) != 1 {
		return command.Usage("choose one action: --add, --remove or --list")
	}
	err := command.Exclude(cmd, [][]string{
		{"list", "producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"},
		{"producer", "operation", "deny-principal", "deny-host"},
		{"consumer", "operation", "deny-principal", "deny-host"},
	})
	if err != nil {
		return err
	}
	switch {
	case has("principal") && !has("list"):
		return command.Usage("--principal needs --list")
	case has("producer") && !has("topic"):
		return command.Usage("--producer needs --topic")
	case has("idempotent") && !has("producer"):
		return command.Usage("--idempotent needs --producer")
	case has("consumer") && (!has("topic") || !has("group") || !has("producer") && (has("cluster") || has("transactional-id"))):
		return command.Usage("--consumer needs --topic and --group, and takes --cluster or --transactional-id only " +
			"together with --producer")
	}
	return checkPrincipalFlags(cmd)
}

// checkPrincipalFlags refuses a flag that narrows entries whose principal is missing. It would be ignored: --add would
// allow every host, and --remove would take all entries of the resource.
func checkPrincipalFlags(cmd *cobra.Command) error {
	for _, side := range []string{"allow", "deny"} {
		if command.Given(cmd, side+"-host") && !command.Given(cmd, side+"-principal") {
			return command.Usagef("--%s-host needs --%s-principal", side, side)
		}
	}
	narrowing := command.GivenOf(cmd, "operation", "producer", "consumer")
	if command.Given(cmd, "remove") && len(narrowing) > 0 && len(command.GivenOf(cmd, "allow-principal", "deny-principal")) == 0 {
		return command.Usagef("--remove with --%s needs --allow-principal or --deny-principal; "+
			"without all of these, it removes every entry of the resource", narrowing[0])
	}
	return nil
}

func (t *acls) flag(name string) []string {
	list := command.Texts(t.cmd, name)
	trimmed := make([]string, len(list))
	for i, item := range list {
		trimmed[i] = strings.TrimSpace(item)
	}
	return trimmed
}

// clusterResource is the one resource of its type.
var clusterResource = aclResource{acl.ResourceCluster, "kafka-cluster", acl.Literal}

// resources are those that the flags name.
func (t *acls) resources() []aclResource {
	var list []aclResource
	add := func(flag string, kind int8) {
		for _, name := range t.flag(flag) {
			list = append(list, aclResource{kind, name, t.pattern})
		}
	}
	add("topic", acl.ResourceTopic)
	if t.pattern == acl.Literal && (command.Given(t.cmd, "cluster") || command.Given(t.cmd, "idempotent")) {
		list = append(list, clusterResource)
	}
	add("group", acl.ResourceGroup)
	add("transactional-id", acl.ResourceTransactionalID)
	add("delegation-token", acl.ResourceDelegationToken)
	add("user-principal", acl.ResourceUser)
	return list
}

// principals reads those of a flag.
func (t *acls) principals(flag string) ([]string, error) {
	list := t.flag(flag)
	for _, p := range list {
		if err := checkPrincipal(p); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// checkPrincipal refuses what is not type:name.
func checkPrincipal(text string) error {
	if kind, _, ok := strings.Cut(text, ":"); !ok || kind == "" {
		return fmt.Errorf("principal %q has no type; write it as in User:alice", text)
	}
	return nil
}

// entries are what the flags say of each principal and host, for some operations.
func (t *acls) entries(operations ...int8) ([]aclEntry, error) {
	var list []aclEntry
	for _, side := range []struct {
		name       string
		permission int8
	}{{"allow", acl.Allow}, {"deny", acl.Deny}} {
		principals, err := t.principals(side.name + "-principal")
		if err != nil {
			return nil, err
		}
		hosts := t.flag(side.name + "-host")
		if len(hosts) == 0 {
			hosts = []string{"*"}
		}
		for _, p := range principals {
			for _, operation := range operations {
				for _, host := range hosts {
					list = append(list, aclEntry{p, host, operation, side.permission})
				}
			}
		}
	}
	return list, nil
}

// wanted are the entries that the flags describe.
func (t *acls) wanted() (*aclEntries, error) {
	resources := t.resources()
	if len(resources) == 0 {
		return nil, command.Usage("no resource is named; " +
			"use --topic, --group, --cluster, --transactional-id, --delegation-token or --user-principal")
	}
	all := &aclEntries{}
	add := func(kind int8, operations ...int8) error {
		list, err := t.entries(operations...)
		for _, r := range resources {
			if r.kind == kind {
				all.add(r, list...)
			}
		}
		return err
	}
	var err error
	if command.Given(t.cmd, "producer") {
		err = errors.Join(add(acl.ResourceTopic, acl.Write, acl.Describe, acl.Create), add(acl.ResourceTransactionalID, acl.Write, acl.Describe))
		if command.Given(t.cmd, "idempotent") {
			list, _ := t.entries(acl.IdempotentWrite)
			all.add(clusterResource, list...)
		}
	}
	if command.Given(t.cmd, "consumer") {
		err = errors.Join(err, add(acl.ResourceTopic, acl.Read, acl.Describe), add(acl.ResourceGroup, acl.Read))
	}
	if !command.Given(t.cmd, "producer") && !command.Given(t.cmd, "consumer") {
		operations := []int8{acl.OperationAll}
		if command.Given(t.cmd, "operation") {
			operations = nil
			for _, name := range t.flag("operation") {
				operations = append(operations, acl.ParseOperation(name))
			}
		}
		list, problem := t.entries(operations...)
		err = problem
		for _, r := range resources {
			all.add(r, list...)
		}
	}
	if err != nil {
		return nil, err
	}
	return all, all.check()
}

// check refuses operations that mean nothing for their aclResource.
func (e *aclEntries) check() error {
	for _, r := range e.resources {
		valid := acl.Operations(r.kind)
		for _, one := range e.of[r] {
			if slices.Contains(valid, one.operation) {
				continue
			}
			names := make([]string, len(valid))
			for i, op := range valid {
				names[i] = acl.OperationText(op)
			}
			return command.Usagef("an operation does not apply to a %s resource; use %s",
				acl.ResourceText(r.kind), strings.Join(names, ", "))
		}
	}
	return nil
}

func (t *acls) add(ctx context.Context) error {
	if t.pattern != acl.Literal && t.pattern != acl.Prefixed {
		return command.Usagef("--resource-pattern-type %s only filters; use literal or prefixed with --add",
			acl.PatternText(t.pattern))
	}
	wanted, err := t.wanted()
	if err != nil {
		return err
	}
	for _, r := range wanted.resources {
		if len(wanted.of[r]) == 0 {
			return command.Usage("--add needs --allow-principal or --deny-principal")
		}
	}
	if err := errors.Join(t.checkNames(wanted), checkDeniedHosts(wanted), checkPrincipalSlips(wanted)); err != nil {
		return err
	}
	existing, err := t.describe(ctx, wanted.resources)
	if err != nil {
		return err
	}
	fresh := &aclEntries{}
	for _, r := range wanted.resources {
		for _, e := range wanted.of[r] {
			if existing.has[binding{r, e}] {
				fmt.Fprintf(t.Out, "Acl (pattern=%s, entry=%s) already exists.\n", r, e)
				continue
			}
			fresh.add(r, e)
		}
		if len(fresh.of[r]) > 0 {
			fmt.Fprintf(t.Out, "Adding ACLs for resource `%s`: \n %s\n", r, indented(fresh.of[r]))
		}
	}
	return t.change(ctx, fresh, t.create).Report(t.Client, "Added the ACLs of", "resource")
}

// indented are entries, one a line.
func indented(list []aclEntry) string {
	var text strings.Builder
	for _, e := range list {
		fmt.Fprintf(&text, "\t%s\n", e)
	}
	return text.String()
}

func (t *acls) remove(ctx context.Context) error {
	wanted, err := t.wanted()
	if err != nil {
		return err
	}
	confirmed := &aclEntries{}
	for _, r := range wanted.resources {
		question := fmt.Sprintf("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)", r)
		if list := wanted.of[r]; len(list) > 0 {
			question = fmt.Sprintf("Are you sure you want to remove ACLs: \n %s from resource filter `%s`? (y/n)", indented(list), r)
		}
		if t.confirmed(question) {
			confirmed.add(r, wanted.of[r]...)
		} else {
			t.LeaveOut("the ACLs of "+r.String()+" stay", errors.New("the removal was not confirmed; answer y, or add --force"))
		}
	}
	before := t.covering(ctx, confirmed.resources)
	results := t.change(ctx, confirmed, t.delete)
	for _, r := range confirmed.resources {
		if results[r].Err == nil {
			t.reportRemaining(r, confirmed.of[r], before[r])
		}
	}
	return results.Report(t.Client, "Removed the ACLs of", "resource")
}

// confirmed asks the user, unless --force answers.
func (t *acls) confirmed(question string) bool {
	if command.Given(t.cmd, "force") {
		return true
	}
	fmt.Fprintln(t.Out, question)
	line, _ := t.replies.ReadString('\n')
	return strings.EqualFold(strings.TrimRight(line, "\r\n"), "y")
}

func (t *acls) list(ctx context.Context) error {
	principals, err := t.principals("principal")
	if err != nil {
		return err
	}
	resources := t.resources()
	if len(resources) == 0 {
		resources = []aclResource{anyResource}
	}
	found, err := t.describe(ctx, resources)
	if err != nil && len(found.resources) == 0 {
		return err
	}
	if len(principals) == 0 {
		found.print(t.Streams, func(aclEntry) bool { return true })
	}
	for _, p := range principals {
		fmt.Fprintf(t.Out, "ACLs for principal `%s`\n", p)
		found.print(t.Streams, func(e aclEntry) bool { return e.principal == p })
	}
	return err
}

// print shows the entries that match, sorted.
func (e *aclEntries) print(s *command.Streams, match func(aclEntry) bool) {
	slices.SortFunc(e.resources, func(a, b aclResource) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name), cmp.Compare(a.pattern, b.pattern))
	})
	for _, r := range e.resources {
		list := slices.DeleteFunc(slices.Clone(e.of[r]), func(one aclEntry) bool { return !match(one) })
		if len(list) == 0 {
			continue
		}
		sortByText(list)
		if s.JSON != nil {
			for _, one := range list {
				s.JSON.Add(one.json(r))
			}
			continue
		}
		fmt.Fprintf(s.Out, "Current ACLs for resource `%s`:\n%s\n", r, indented(list))
	}
}

// sortByText sorts entries as they are printed. It formats each entry once, and not for each comparison.
func sortByText(list []aclEntry) {
	texts := make(map[aclEntry]string, len(list))
	for _, e := range list {
		texts[e] = e.String()
	}
	slices.SortFunc(list, func(a, b aclEntry) int { return cmp.Compare(texts[a], texts[b]) })
}

// anyResource is the filter for all entries.
var anyResource = aclResource{kind: int8(kmsg.ACLResourceTypeAny), pattern: int8(kmsg.ACLResourcePatternTypeAny)}

// describe returns the entries that concern resources. With an error it still returns those of the others.
func (t *acls) describe(ctx context.Context, resources []aclResource) (*aclEntries, error) {
	results := t.describeEach(ctx, resources)
	found := &aclEntries{}
	for _, r := range resources {
		found.addDescribed(results[r].Value)
	}
	return found, results.Err("resource")
}

func (t *acls) describeEach(ctx context.Context, resources []aclResource) admin.Results[aclResource, []kmsg.DescribeACLsResponseResource] {
	return admin.Singly(ctx, admin.ToAny[aclResource](t.Client, 1), resources, func(_ admin.Node, r aclResource) ([]kmsg.DescribeACLsResponseResource, error) {
		req := &kmsg.DescribeACLsRequest{
			ResourceType: kmsg.ACLResourceType(r.kind), ResourcePatternType: kmsg.ACLResourcePatternType(r.pattern),
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}
		if r != anyResource {
			req.ResourceName = &r.name
		}
		resp, err := req.RequestWith(ctx, t)
		if err != nil {
			return nil, err
		}
		return resp.Resources, admin.AnswerError(resp.ErrorCode, resp.ErrorMessage)
	})
}

func (e *aclEntries) addDescribed(described []kmsg.DescribeACLsResponseResource) {
	for _, at := range described {
		for _, one := range at.ACLs {
			e.add(aclResource{int8(at.ResourceType), at.ResourceName, int8(at.ResourcePatternType)},
				aclEntry{one.Principal, one.Host, int8(one.Operation), int8(one.PermissionType)})
		}
	}
}
