// Package pages reads the code blocks of the manual, and compares the output that a page shows with what its
// command has printed. Only tests call it, and it runs no command.
//
// A page shows output in a block marked text, directly below the block with the command.
package pages
