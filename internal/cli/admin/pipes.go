package admin

import (
	"io/fs"
	"os"
	"strings"
	"sync"
)

// pipes holds what the process has read from pipes. A tool may need a file of properties more than
// once, and a second read of a pipe would find it empty, or wait for ever.
var pipes struct {
	sync.Mutex
	read []pipeContent
}

type pipeContent struct {
	info fs.FileInfo
	data []byte
}

// ReadFileOrPipe is os.ReadFile, but returns the same content each time for a pipe or an inherited descriptor.
func ReadFileOrPipe(path string) ([]byte, error) {
	info, err := os.Stat(path)
	isDescriptor := path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") // on macOS, each reader moves the same offset
	if err != nil || (info.Mode()&fs.ModeNamedPipe == 0 && !isDescriptor) {
		return os.ReadFile(path)
	}
	pipes.Lock()
	defer pipes.Unlock()
	for _, p := range pipes.read {
		if os.SameFile(p.info, info) {
			return p.data, nil
		}
	}
	data, err := os.ReadFile(path)
	if err == nil {
		pipes.read = append(pipes.read, pipeContent{info, data})
	}
	return data, err
}
