// Package progress draws the progress bar of a long command. It draws only on a terminal and erases
// the bar afterwards, so scripts see the same output with and without it.
package progress
