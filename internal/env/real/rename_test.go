package real

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestARefusedRenameOfADirectoryNamesItsCause(t *testing.T) {
	dir := t.TempDir()
	for errno, cause := range map[syscall.Errno]string{syscall.EXDEV: "container's image", syscall.EACCES: "WSL", syscall.EIO: ""} {
		err := explainRename(dir, dir+"-delete", &os.LinkError{Op: "rename", Err: errno})
		if !errors.Is(err, errno) || errors.Is(err, env.ErrDirectoryRename) != (cause != "") || !strings.Contains(err.Error(), cause) {
			t.Errorf("%v, want the cause %q", err, cause)
		}
	}
}
