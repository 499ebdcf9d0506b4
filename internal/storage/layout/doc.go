// Package layout names the files and directories of a log directory as Kafka does, and defines the
// error for a damaged file. Every storage package uses it.
//
// Never opens a file.
package layout
