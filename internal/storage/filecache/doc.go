// Package filecache bounds the number of open segment and index files. A file is opened on first
// use, and may be closed again whenever nobody is using it. Packages index and segment call it. It
// never interprets the contents of a file.
package filecache
