// Package pattern owns the limit on the regular expressions that clients send.
//
// Called by the coordinators, the controller and mirrors, from any goroutine, before they compile one.
//
// Never compiles an expression: a few kilobytes of repetitions can compile to a gigabyte.
package pattern
