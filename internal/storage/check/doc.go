// Package check reads every file of a log directory whose node is stopped, and reports problems. It
// implements the command `ottla storage check`. It never changes a file.
package check
