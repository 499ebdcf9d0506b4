// Package applications runs what applications do with transactions and groups, written with
// franz-go, against clusters of ottlatest whose nodes are killed and frozen meanwhile.
package applications
