package cutover

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// Inventory holds the users, the quotas or the ACLs of both clusters.
type Inventory struct {
	Source []Item
	// Destination has the texts of the destination's items.
	Destination map[string]bool
	// Unread is why the source has not listed its items.
	Unread string
}

// Item is a SCRAM credential, a quota or an ACL.
type Item struct {
	Text string
	// Create are the arguments of ottla that create it.
	Create []string
}

func (c *comparison) compareAccess() {
	if c.LacksTrust {
		c.about(mirrorapi.KindTrust, "", "").warn("add the destination's CA to each client's file, as ottla users add NAME --from FILE does; "+
			"this warning ends when the mirror's --source-config has it too",
			"a client that trusts only the source's CA cannot connect to the destination, whose certificate is from another CA")
	}
	c.compareInventory(mirrorapi.KindUsers, "SCRAM users", c.Users, "ottla configs --describe --entity-type users")
	c.compareInventory(mirrorapi.KindQuotas, "quotas", c.Quotas, "ottla configs --describe, for the entity types users, clients and ips")
	c.compareInventory(mirrorapi.KindACLs, "ACLs", c.ACLs, "ottla acls --list")
}

func (c *comparison) compareInventory(kind mirrorapi.Kind, plural string, inventory Inventory, list string) {
	if inventory.Unread != "" {
		c.about(mirrorapi.KindUnchecked, "", "").warn("compare them yourself with "+list, "the %s were not compared: %s", plural, inventory.Unread)
	}
	items := slices.SortedFunc(slices.Values(inventory.Source), func(a, b Item) int { return strings.Compare(a.Text, b.Text) })
	for _, item := range slices.CompactFunc(items, func(a, b Item) bool { return a.Text == b.Text }) {
		if inventory.Destination[item.Text] {
			continue
		}
		remedy := "run ottla"
		for _, argument := range item.Create {
			remedy += " " + ShellWord(argument)
		}
		c.about(kind, "", "").warn(remedy, "the destination lacks %s", item.Text)
	}
}
