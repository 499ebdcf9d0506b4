// Package order sorts the rows of a list by one of its columns.
//
// Called by inspect, which selects the first rows where the data is, and by console, which merges them in the same order.
//
// Never puts an unknown value before a known one, in either direction.
package order
