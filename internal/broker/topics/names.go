package topics

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
)

// maxNameLength leaves room for the partition number in the name of a partition's directory.
const maxNameLength = 249

// AdminClientID is the only client id that may write to internal topics.
const AdminClientID = "__admin_client"

// IsInternal reports whether a topic stores a coordinator's state, or the dead letters of share groups.
func IsInternal(name string) bool {
	return name == group.OffsetsTopic || name == txn.StateTopic || name == share.StateTopic || name == deadletter.Topic
}

// IsLegalName reports whether a topic may have this name.
func IsLegalName(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > maxNameLength {
		return false
	}
	return !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' && r != '_' && r != '-'
	})
}

// ValidateName returns why a topic may not have this name, or nil.
func ValidateName(name string) error {
	switch {
	case IsLegalName(name):
		return nil
	case name == "":
		return errors.New("the topic name is empty")
	case name == "." || name == "..":
		return fmt.Errorf("topic %q: this name is reserved by the file system; choose another", name)
	case len(name) > maxNameLength:
		return fmt.Errorf("topic %q: the name has %d characters; use at most %d", name, len(name), maxNameLength)
	}
	return fmt.Errorf("topic %q: the name has an illegal character; use only a-z, A-Z, 0-9, period, underscore and hyphen", name)
}
