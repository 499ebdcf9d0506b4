package founding

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Mounts are the mount points of a Linux machine. On another system they are empty.
type Mounts struct {
	mounted  []string
	expected map[string]string // the file that names each mount point
}

var mountUnitTarget = regexp.MustCompile(`(?m)^\s*Where\s*=\s*(.*\S)`)

// ReadMounts reads what is mounted, and what /etc/fstab and systemd's mount units expect. root is / outside tests.
func ReadMounts(root string) (*Mounts, error) {
	m := &Mounts{expected: map[string]string{}}
	var err error
	if m.mounted, err = readColumn(filepath.Join(root, "proc/self/mounts")); err != nil || len(m.mounted) == 0 {
		return m, err
	}
	listed, err := readColumn(filepath.Join(root, "etc/fstab"))
	if err != nil {
		return nil, err
	}
	for _, point := range listed {
		m.expected[resolve(point)] = "/etc/fstab"
	}
	units, _ := filepath.Glob(filepath.Join(root, "etc/systemd/system/*.mount")) // the pattern is valid
	for _, unit := range units {
		text, _ := os.ReadFile(unit) // a masked or dangling unit mounts nothing
		if match := mountUnitTarget.FindSubmatch(text); match != nil {
			m.expected[resolve(string(match[1]))] = unit
		}
	}
	return m, nil
}

var octalEscape = regexp.MustCompile(`\\[0-3][0-7]{2}`)

// readColumn returns the mount points of a file in the format of fstab.
func readColumn(file string) (points []string, err error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("check that the disks are mounted: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") || !filepath.IsAbs(fields[1]) {
			continue
		}
		points = append(points, octalEscape.ReplaceAllStringFunc(fields[1], func(escape string) string {
			code, _ := strconv.ParseUint(escape[1:], 8, 8)
			return string([]byte{byte(code)})
		}))
	}
	return points, nil
}

// Check fails if dir belongs on a disk that is not mounted.
func (m *Mounts) Check(dir string) error {
	for path := resolve(dir); path != filepath.Dir(path); path = filepath.Dir(path) {
		if slices.Contains(m.mounted, path) {
			return nil
		}
		if source, isExpected := m.expected[path]; isExpected {
			return fmt.Errorf("%s is not formatted, and %s has a disk for %s that is not mounted; "+
				"mount it, and run this command again. Nothing was written there", dir, source, path)
		}
	}
	return nil
}

// Point returns the mount point of the file system that holds dir, or would hold it.
func (m *Mounts) Point(dir string) string {
	path := resolve(dir)
	for path != filepath.Dir(path) && !slices.Contains(m.mounted, path) {
		path = filepath.Dir(path)
	}
	return path
}

// resolve returns an absolute path without symbolic links. Its end need not exist, and a link may lead into an unmounted disk.
func resolve(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		return resolved
	}
	if !errors.Is(err, fs.ErrNotExist) { // as with a loop of links, which the format reports
		return path
	}
	parent := resolve(filepath.Dir(path))
	target, err := os.Readlink(path)
	switch {
	case err != nil:
		return filepath.Join(parent, filepath.Base(path))
	case filepath.IsAbs(target):
		return resolve(target)
	}
	return resolve(filepath.Join(parent, target))
}
