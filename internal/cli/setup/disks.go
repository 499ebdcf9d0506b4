package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/founding"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/format"
	storagelayout "github.com/ottla-io/ottla/internal/storage/layout"
)

// planDisks checks that the node's empty directories may be formatted, and gives them to the node's user.
func (in *installation) planDisks(ctx context.Context, cfg *config.Node) error {
	mounts, err := founding.ReadMounts("/")
	if err != nil {
		return err
	}
	empty, err := format.Unformatted(in.fsys, cfg, in.clusterID)
	if err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}
	isEmptyNode := slices.Contains(empty, cfg.MetadataLogDir)
	if isEmptyNode && !in.behindNAT {
		if err := checkOwnName(in.host); err != nil {
			return err
		}
	}
	wasFormatted := exists(in.installed(formattedFile))
	for _, dir := range empty {
		if err := errors.Join(mounts.Check(dir), checkEmpty(cfg, dir)); err != nil {
			return err
		}
		_, isKnown := in.receipt.Mounts[dir]
		if wasFormatted && (isKnown || isEmptyNode) {
			if err := in.checkReplaced(mounts, dir); err != nil {
				return err
			}
		}
		in.plan.add(func() error { return makeDirectory(dir, in.owner) })
		if wasFormatted {
			in.report("%s is empty, so it gets formatted for the existing cluster.", dir)
		}
	}
	switch {
	case isEmptyNode && wasFormatted:
		err = in.checkRejoin(cfg)
	case isEmptyNode:
		err = in.checkFoundingAlone(cfg)
	}
	if err != nil {
		return err
	}
	if isEmptyNode && cfg.HasRole(config.RoleBroker) {
		if err := in.compareWithCluster(ctx, cfg); err != nil {
			return err
		}
	}
	in.receipt.Mounts = map[string]string{}
	for _, dir := range dataDirs(cfg) {
		if !filepath.IsAbs(dir) {
			return fmt.Errorf("the data directory %s depends on where the node starts; write an absolute path in %s", dir, settingsFile)
		}
		in.receipt.Mounts[dir] = mounts.Point(dir)
	}
	return nil
}

func isOnlyController(cfg *config.Node) bool {
	return cfg.HasRole(config.RoleController) && len(cfg.QuorumBootstrapServer) == 1
}

func dataDirs(cfg *config.Node) []string {
	return withoutRepeats(append(slices.Clone(cfg.LogDirs), cfg.MetadataLogDir))
}

// checkReplaced tells a replaced disk from one that is not mounted, for a directory whose data is gone. It needs no
// confirmation only if a disk is mounted where the old one was, and that disk is not the one that has the receipt.
func (in *installation) checkReplaced(mounts *founding.Mounts, dir string) error {
	was, is := in.receipt.Mounts[dir], mounts.Point(dir)
	switch {
	case in.isNewDisk, is == was && is != mounts.Point(in.to) && is != "/":
		return nil
	case len(was) > len(is):
		return fmt.Errorf("%s was on a disk at %s, which is not mounted; mount that disk or its replacement, and run this command again. "+
			"To keep the data on %s from now on, add --new-disk. Nothing was changed", dir, was, is)
	}
	return fmt.Errorf("%s is empty, but this host has had data before. If its disk is not mounted, mount it. "+
		"If the data is gone for good, run this command again with --new-disk. Nothing was changed", dir)
}

// checkRejoin is for a host that has lost its metadata, and so can only join.
func (in *installation) checkRejoin(cfg *config.Node) error {
	if isOnlyController(cfg) {
		return fmt.Errorf("the only controller has lost its metadata, so there is no cluster to join. Restore %s from a copy. "+
			"To start an empty cluster instead, stop and empty any other broker, remove %s, and run this command again. Nothing was changed",
			cfg.MetadataLogDir, in.installed(formattedFile))
	}
	in.report("This host founds no cluster again. If most controllers have lost their data, see %s", command.ManualURL+"guide/lost-quorum.md")
	return nil
}

// checkFoundingAlone keeps a new machine from founding a cluster that has grown from a single node again.
func (in *installation) checkFoundingAlone(cfg *config.Node) error {
	mark := filepath.Join(in.from, grownFile)
	if !isOnlyController(cfg) || !exists(mark) {
		return nil
	}
	return fmt.Errorf("%s names no other controller, so this host would found an empty cluster beside the hosts that were added to it. "+
		"If some of them are controllers, add them to controller.quorum.bootstrap.servers; otherwise restore this host's data from a copy. "+
		"If the cluster has never run, remove %s. Nothing was changed", filepath.Join(in.from, settingsFile), mark)
}

// checkEmpty keeps a mistyped directory, such as /data for /data/ottla, from being given to the node's user.
func checkEmpty(cfg *config.Node, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		isLeftover := e.Name() == storagelayout.MetadataDir || strings.HasPrefix(e.Name(), storagelayout.MetaPropertiesFile) // of an interrupted format
		isOwn := slices.Contains(dataDirs(cfg), filepath.Join(dir, e.Name()))
		if !isLeftover && !isOwn && e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), ".") {
			return fmt.Errorf("the data directory %s is not formatted, but it has other files, such as %s; "+
				"name an empty directory in log.dirs. Nothing was changed", dir, e.Name())
		}
	}
	return nil
}

// makeDirectory closes a directory to other users, and leaves the new ones above it open.
func makeDirectory(dir string, o owner) error {
	var created []string
	for parent := filepath.Dir(dir); !exists(parent); parent = filepath.Dir(parent) {
		created = append(created, parent)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	problems := []error{os.Chown(dir, o.uid, o.gid), os.Chmod(dir, 0o750), syncDir(filepath.Dir(dir))}
	for _, parent := range created {
		problems = append(problems, os.Chmod(parent, 0o755), syncDir(filepath.Dir(parent)))
	}
	return errors.Join(problems...)
}

// checkOwnName keeps a host's files from starting a second node with its id, which would push the first out of the quorum.
func checkOwnName(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil {
		return fmt.Errorf("the name %s does not resolve on this machine: %w. Add it to DNS or /etc/hosts; "+
			"if it is mistyped, see %s. Nothing was changed", host, err, command.ManualURL+"guide/three-nodes.md#start-over")
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return err
	}
	for _, address := range own {
		network, isIP := address.(*net.IPNet)
		if isIP && slices.ContainsFunc(addresses, func(ip net.IP) bool { return ip.IsLoopback() || ip.Equal(network.IP) }) {
			return nil
		}
	}
	return fmt.Errorf("these files are for %s, whose address %s is not one of this machine; run them on %[1]s. "+
		"If that address is forwarded to this machine, add --behind-nat. Nothing was changed", host, addresses[0])
}
