package image

import "github.com/ottla-io/ottla/internal/metadata"

// ACLs returns the access control entries that the delta removes from its base, and those it adds.
func (d *Delta) ACLs() (removed, added []*metadata.AccessControlEntryRecord) {
	if d.acls == nil {
		return nil, nil
	}
	for _, key := range d.acls.keys() {
		if r, ok := d.acls.base.get(key); ok {
			removed = append(removed, r)
		}
		if r, ok := d.acls.get(key); ok {
			added = append(added, r)
		}
	}
	return removed, added
}
