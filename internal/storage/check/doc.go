// Package check reads every file of a stopped log directory and reports problems, for the command
// `ottla storage check`. It never changes a file.
package check
