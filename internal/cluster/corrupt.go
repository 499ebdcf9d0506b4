package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Corrupt flips a bit in the node's copy of the batch that holds an offset.
func (n *Node) Corrupt(topic string, partition int32, offset int64) error {
	name := layout.TopicPartition{Topic: topic, Partition: partition}.String()
	for _, segment := range n.segments() {
		if filepath.Base(filepath.Dir(segment)) != name {
			continue
		}
		flipped, err := flipBit(segment, func(b record.Batch) bool { return b.BaseOffset() <= offset && offset <= b.LastOffset() })
		if flipped || err != nil {
			return err
		}
	}
	return fmt.Errorf("node %d has no record at offset %d of %s", n.ID, offset, name)
}

// corruptAny flips a bit in the first batch that the node has of any topic but the internal ones.
func (n *Node) corruptAny() error {
	for _, segment := range n.segments() {
		if dir := filepath.Base(filepath.Dir(segment)); strings.HasPrefix(dir, "__") || !strings.ContainsAny(dir[len(dir)-1:], "0123456789") {
			continue // an internal topic, or a directory with a suffix such as -delete
		}
		if flipped, err := flipBit(segment, func(record.Batch) bool { return true }); flipped || err != nil {
			return err
		}
	}
	return fmt.Errorf("node %d has no records to corrupt; produce some first", n.ID)
}

// segments returns the paths of the node's segment files, sorted by partition and offset.
func (n *Node) segments() (paths []string) {
	for _, dir := range n.cfg.LogDirs {
		partitions, _ := os.ReadDir(dir) // a node that has never started has no logs
		for _, p := range partitions {
			files, _ := os.ReadDir(filepath.Join(dir, p.Name())) // fails for the checkpoint files
			for _, f := range files {
				if strings.HasSuffix(f.Name(), layout.LogSuffix) {
					paths = append(paths, filepath.Join(dir, p.Name(), f.Name()))
				}
			}
		}
	}
	return paths
}

// flipBit changes the last byte of a segment's first selected batch, and reports whether there was one.
func flipBit(segment string, selected func(record.Batch) bool) (flipped bool, _ error) {
	data, err := os.ReadFile(segment)
	if err != nil {
		return false, err
	}
	for batch, rest := range record.StoredBatches(data) { // a running node may be in the middle of an append
		if !selected(batch) {
			continue
		}
		f, err := os.OpenFile(segment, os.O_WRONLY, 0)
		if err != nil {
			return false, err
		}
		last := len(data) - len(rest) - 1
		_, err = f.WriteAt([]byte{data[last] ^ 1}, int64(last))
		return true, errors.Join(err, f.Close())
	}
	return false, nil
}
