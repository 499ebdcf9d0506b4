// Package jsonline owns the line of JSON that stands for a record.
//
// Called by console-consumer --json, and by the web console for the same line.
//
// Never loses a byte: what is not UTF-8 becomes base64.
package jsonline
