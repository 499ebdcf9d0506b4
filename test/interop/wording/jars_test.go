//go:build interop

package wording

import (
	"archive/zip"
	"encoding/binary"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// kafkaStrings returns the string constants of Kafka's own classes, and the lines of its schemas.
func kafkaStrings(t *testing.T) (all []string) {
	jars, _ := filepath.Glob(filepath.Join(servertest.Libs(t), "kafka*.jar"))
	for _, jar := range jars {
		archive, err := zip.OpenReader(jar)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range archive.File {
			ext := filepath.Ext(f.Name)
			if ext != ".class" && ext != ".json" {
				continue
			}
			data, err := fs.ReadFile(archive, f.Name)
			switch {
			case err != nil:
				t.Fatal(err)
			case ext == ".json":
				all = append(all, strings.Split(string(data), "\n")...)
			default:
				all = append(all, utf8Constants(data)...)
			}
		}
		archive.Close()
	}
	return all
}

// utf8Constants reads the constant pool of a class file (JVMS section 4.4).
func utf8Constants(class []byte) (texts []string) {
	slots, pool := int(binary.BigEndian.Uint16(class[8:])), class[10:]
	for slot := 1; slot < slots; slot++ {
		size := 4
		switch pool[0] {
		case 1: // Utf8
			size = 2 + int(binary.BigEndian.Uint16(pool[1:]))
			texts = append(texts, string(pool[3:1+size]))
		case 5, 6: // Long and Double, which take two slots
			size = 8
			slot++
		case 7, 8, 16, 19, 20: // one index
			size = 2
		case 15: // MethodHandle
			size = 3
		}
		pool = pool[1+size:]
	}
	return texts
}
