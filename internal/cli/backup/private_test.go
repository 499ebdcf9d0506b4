package backup

import (
	"io/fs"
	"path/filepath"
	"testing"
)

func TestADirectoryBackupIsClosedToOtherUsers(t *testing.T) {
	s := newSite(t)
	s.run("ottla backup run --bootstrap-server kafka-1:9092 --store s3://backups/prod --once", 0)
	entries := 0
	must(t, filepath.Walk(s.dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != s.dir && info.Mode()&0o027 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		entries++
		return err
	}))
	if entries < 3 {
		t.Errorf("the backup has only %d files and directories", entries)
	}
}
