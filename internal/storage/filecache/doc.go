// Package filecache bounds the number of open segment and index files. A file opens on first use
// and stays open while a reader pins it. Packages index and segment call it. It never interprets a
// file.
package filecache
