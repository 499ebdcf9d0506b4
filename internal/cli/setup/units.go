package setup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

const (
	unitFile        = "ottla.service"
	backupUnitFile  = "ottla-backup.service"
	backupFlagsFile = "backup.env"
)

// planUnits gives a host without the package that package's units, and makes the service wait for the node's disks.
func (in *installation) planUnits(cfg *config.Node) error {
	if in.units == "" {
		return nil
	}
	for _, name := range []string{unitFile, backupUnitFile} {
		if err := in.planUnit(name); err != nil {
			return err
		}
	}
	if !exists(in.installed(backupFlagsFile)) {
		sample, err := templateFiles.ReadFile("templates/" + backupFlagsFile)
		if err != nil {
			return err
		}
		in.install(backupFlagsFile, sample, 0o600, caller)
	}
	dropIn := []byte("# Written by install.sh, from log.dirs.\n[Unit]\n")
	for _, dir := range dataDirs(cfg) {
		dropIn = fmt.Appendf(dropIn, "RequiresMountsFor=%s\n", unitWord(dir))
	}
	in.installUnit(unitFile+".d/disks.conf", dropIn)
	return nil
}

// planUnit leaves an existing unit alone.
func (in *installation) planUnit(name string) error {
	hasUnit := func(dir string) bool { return exists(filepath.Join(dir, name)) }
	if slices.ContainsFunc([]string{in.units, "/usr/lib/systemd/system", "/lib/systemd/system"}, hasUnit) {
		return nil
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	unit, err := templateFiles.ReadFile("templates/" + name)
	if err != nil {
		return err
	}
	in.installUnit(name, bytes.Replace(unit, []byte("/usr/bin/ottla"), []byte(unitWord(binary)), 1))
	return nil
}

func (in *installation) installUnit(name string, text []byte) {
	path := filepath.Join(in.units, name)
	in.plan.add(func() error {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.Chmod(filepath.Dir(path), 0o755); err != nil { // whatever the umask
			return err
		}
		return writeFile(path, text, 0o644, caller)
	})
}

func unitWord(path string) string {
	if plainWord.MatchString(path) {
		return path
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace(path) + `"`
}
