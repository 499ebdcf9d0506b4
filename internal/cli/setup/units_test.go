package setup

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestAHostWithoutThePackageGetsTheBackupsUnit(t *testing.T) {
	m := newMachine(t, loopbackHosts)
	units := t.TempDir()
	m.install("--units", units)
	if !exists("/usr/lib/systemd/system/"+backupUnitFile) && !strings.Contains(read(t, filepath.Join(units, backupUnitFile)), " backup run ") {
		t.Error("the unit runs no backup")
	}
	edited := read(t, m.file(backupFlagsFile)) + "OTTLA_BACKUP_FLAGS=--store s3://b\n"
	write(t, m.file(backupFlagsFile), edited)
	m.install("--units", units)
	if read(t, m.file(backupFlagsFile)) != edited {
		t.Error("the user's flags are gone")
	}
}
