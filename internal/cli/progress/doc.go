// Package progress draws the progress bar of a long command. It draws only on a terminal and erases
// the bar afterwards, so scripts see the same output with and without it.
//
// Called by the tools that wait. Never writes to a file or a pipe.
package progress
