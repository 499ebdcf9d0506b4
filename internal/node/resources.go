package node

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
)

// This file measures what a node can run out of: disk space, and the validity of its certificates.

// Volumes measures the online log directories and the directory of the metadata log. It may wait for a disk.
func (n *Node) Volumes() (all []condition.Volume) {
	online := n.logs.DirectoryIDs()
	for _, d := range n.ensemble.Dirs {
		if d.Path == n.cfg.MetadataLogDir || slices.Contains(online, d.ID) {
			all = append(all, n.measure(config.AbsoluteDir(d.Path)))
		}
	}
	return all
}

func (n *Node) measure(dir string) condition.Volume {
	total, free, err := n.env.FS().Usage(dir)
	if err != nil {
		return condition.Volume{Directory: dir, TotalBytes: -1, FreeBytes: -1}
	}
	return condition.Volume{Directory: dir, TotalBytes: total, FreeBytes: free}
}

// metadataOnlyDir returns the directory of the metadata log if that holds no partitions, and otherwise "".
func (n *Node) metadataOnlyDir() string {
	if n.cfg.HasRole(config.RoleBroker) && n.isLogDir(n.cfg.MetadataLogDir) {
		return ""
	}
	return config.AbsoluteDir(n.cfg.MetadataLogDir)
}

// Certificates says when the first certificate in each store of each listener expires.
func (n *Node) Certificates() (all []condition.Certificate) {
	endpoints := n.security.All()
	for _, listener := range slices.Sorted(maps.Keys(endpoints)) {
		store := endpoints[listener].Profile().Store
		if store == nil {
			continue
		}
		expiry := store.Expiry()
		for _, kind := range slices.Sorted(maps.Keys(expiry)) {
			all = append(all, condition.Certificate{Listener: listener, Store: kind, Expires: expiry[kind]})
		}
	}
	return all
}
