// Package check reads every file of a stopped log directory and reports what is wrong, for `ottla
// storage check`. It never changes a file.
package check
