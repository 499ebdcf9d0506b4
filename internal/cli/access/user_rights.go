package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/configs"
)

// checkRights is for a new user. It returns how many ACLs its name has already, beside the wanted ones.
func (t *acls) checkRights(ctx context.Context, user string, wanted *aclEntries) (earlier int, err error) {
	if len(wanted.resources) == 0 {
		return 0, nil
	}
	if err := t.checkDefaultPrefix(ctx, user); err != nil {
		return 0, err
	}
	all, err := t.describe(ctx, []aclResource{anyResource})
	if err != nil {
		return 0, fmt.Errorf("user %s was not created, because the ACLs cannot be listed: %w", user, err)
	}
	for resource, entries := range all.of {
		for _, e := range entries {
			if e.principal == "User:"+user && !slices.Contains(wanted.of[resource], e) {
				earlier++
			}
		}
	}
	return earlier, nil
}

// checkDefaultPrefix keeps users such as shop and shop.eu from sharing topics by accident.
func (t *acls) checkDefaultPrefix(ctx context.Context, user string) error {
	hasNoPrefix := command.Given(t.cmd, "from") && !isSet(t.cmd, "read-only")
	if hasNoPrefix || command.Given(t.cmd, "prefix") {
		return nil
	}
	others, err := configs.Users(ctx, t)
	if err != nil {
		return fmt.Errorf("list the users: %w", err)
	}
	for _, other := range others {
		outer, inner := min(user, other), max(user, other)
		if strings.HasPrefix(inner, outer+".") {
			return fmt.Errorf("the prefix %s. of user %[1]s covers the topics and groups %s.* of user %[2]s; "+
				"choose another name, or give --prefix if they may share them. Nothing was changed", outer, inner)
		}
	}
	return nil
}
