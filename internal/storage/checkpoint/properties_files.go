package checkpoint

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ReadPartitionMetadata returns the topic id of a partition's directory, or zero if it has no
// partition.metadata (KIP-516).
func ReadPartitionMetadata(fsys env.FS, dir string) (uuid.UUID, error) {
	path := filepath.Join(dir, layout.PartitionMetadataFile)
	data, err := env.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 {
		return uuid.Zero, nil
	}
	if err != nil {
		return uuid.Zero, err
	}
	first, second, _ := strings.Cut(strings.TrimSuffix(string(data), "\n"), "\n")
	version, hasVersion := strings.CutPrefix(first, "version:")
	idText, hasTopicID := strings.CutPrefix(second, "topic_id:")
	if !hasVersion || !hasTopicID || strings.TrimSpace(version) != "0" {
		return uuid.Zero, fmt.Errorf("read %s: expected version 0 and a topic_id", path)
	}
	id, err := uuid.Parse(strings.TrimSpace(idText))
	if err == nil && id.IsZero() {
		err = errors.New("the id is zero")
	}
	if err != nil {
		return uuid.Zero, fmt.Errorf("read %s: %w", path, err)
	}
	return id, nil
}

// WritePartitionMetadata durably writes partition.metadata.
func WritePartitionMetadata(fsys env.FS, dir string, id uuid.UUID) error {
	data := []byte("version: 0\ntopic_id: " + id.String())
	return env.WriteFileAtomic(fsys, filepath.Join(dir, layout.PartitionMetadataFile), data, 0o644)
}

// MetaProperties is the content of a log directory's meta.properties.
type MetaProperties struct {
	Version     int // 0 or 1
	ClusterID   string
	NodeID      int32     // -1 if absent
	DirectoryID uuid.UUID // zero if absent
}

// ReadMetaProperties reads meta.properties of version 0 or 1. A missing file is fs.ErrNotExist.
func ReadMetaProperties(fsys env.FS, dir string) (MetaProperties, error) {
	path := filepath.Join(dir, layout.MetaPropertiesFile)
	data, err := env.ReadFile(fsys, path)
	// Reword the error to "read PATH: cause", the form of the errors below.
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = &fs.PathError{Op: "read", Path: path, Err: pathErr.Err}
	}
	if err != nil {
		return MetaProperties{}, err
	}
	entries, problems := config.ParseProperties(path, data)
	if len(problems) > 0 {
		return MetaProperties{}, errors.Join(problems...)
	}
	values := map[string]string{}
	for _, e := range entries {
		values[e.Key] = e.Value
	}
	p, err := parseMetaProperties(values)
	if err != nil {
		return MetaProperties{}, fmt.Errorf("read %s: %w", path, err)
	}
	return p, nil
}

// parseMetaProperties validates the values of meta.properties. A missing version counts as version
// 0, in which the node's id is called broker.id.
func parseMetaProperties(values map[string]string) (MetaProperties, error) {
	p := MetaProperties{NodeID: -1, ClusterID: values["cluster.id"]}
	idKey := "broker.id"
	if text, ok := values["version"]; ok {
		v, err := strconv.ParseInt(text, 10, 32)
		switch {
		case err != nil:
			return p, fmt.Errorf("version %.20q is not a number", text)
		case v == 1:
			p.Version, idKey = 1, "node.id"
		case v != 0:
			return p, fmt.Errorf("version %d is unknown; a newer release may have written it", v)
		}
	}
	if text, ok := values[idKey]; ok {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return p, fmt.Errorf("%s %.20q is not a number", idKey, text)
		}
		p.NodeID = int32(id)
	} else if p.Version == 1 {
		return p, fmt.Errorf("%s is missing", idKey)
	}
	if text, ok := values["directory.id"]; ok {
		id, err := uuid.Parse(text)
		switch {
		case err != nil:
			return p, fmt.Errorf("directory.id is invalid: %w", err)
		case id.Reserved():
			return p, fmt.Errorf("directory.id %s is reserved", id)
		}
		p.DirectoryID = id
	}
	if _, ok := values["cluster.id"]; !ok && p.Version == 1 {
		return p, errors.New("cluster.id is missing")
	}
	return p, nil
}

// WriteMetaProperties durably replaces meta.properties. now is written into the comment at the top
// of the file.
func WriteMetaProperties(fsys env.FS, dir string, p MetaProperties, now time.Time) error {
	var b strings.Builder
	fmt.Fprintf(&b, "#\n#%s\n", now.UTC().Format("Mon Jan 02 15:04:05 MST 2006"))
	switch {
	case p.Version > 0:
		fmt.Fprintf(&b, "node.id=%d\n", p.NodeID)
	case p.NodeID != -1:
		fmt.Fprintf(&b, "broker.id=%d\n", p.NodeID)
	}
	if !p.DirectoryID.IsZero() {
		fmt.Fprintf(&b, "directory.id=%s\n", p.DirectoryID)
	}
	fmt.Fprintf(&b, "version=%d\n", p.Version)
	if p.Version > 0 || p.ClusterID != "" {
		fmt.Fprintf(&b, "cluster.id=%s\n", config.EscapeProperty(p.ClusterID))
	}
	// A broker must be able to read it after root has formatted the broker's directory.
	return env.WriteFileAtomic(fsys, filepath.Join(dir, layout.MetaPropertiesFile), []byte(b.String()), 0o644|env.Public)
}

// cleanShutdown is the content of .kafka_cleanshutdown.
type cleanShutdown struct {
	Version     int   `json:"version"`
	BrokerEpoch int64 `json:"brokerEpoch"`
}

// ReadCleanShutdown reports whether a directory has a clean-shutdown marker, and returns the broker
// epoch in it, or -1.
func ReadCleanShutdown(fsys env.FS, dir string) (brokerEpoch int64, clean bool, err error) {
	path := filepath.Join(dir, layout.CleanShutdownFile)
	data, err := env.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return -1, false, nil
	}
	if err != nil {
		return -1, false, err
	}
	c := cleanShutdown{BrokerEpoch: -1}
	if json.Unmarshal(data, &c) != nil {
		return -1, true, nil // old versions of Kafka leave the file empty
	}
	return c.BrokerEpoch, true, nil
}

// WriteCleanShutdown durably writes the clean-shutdown marker.
func WriteCleanShutdown(fsys env.FS, dir string, brokerEpoch int64) error {
	data, err := json.Marshal(cleanShutdown{Version: 0, BrokerEpoch: brokerEpoch})
	if err != nil {
		return err
	}
	return env.WriteFileAtomic(fsys, filepath.Join(dir, layout.CleanShutdownFile), data, 0o644)
}

// RemoveCleanShutdown durably removes the clean-shutdown marker.
func RemoveCleanShutdown(fsys env.FS, dir string) error {
	err := fsys.Remove(filepath.Join(dir, layout.CleanShutdownFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove clean-shutdown marker: %w", err)
	}
	if err := fsys.SyncDir(dir); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
