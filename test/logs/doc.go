// Package logs checks what real nodes log at the default level: that routine events take few lines
// and cause no warning, and that the log of an incident names its cause.
package logs
