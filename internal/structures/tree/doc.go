// Package tree owns Map, a sorted map that is copied at no cost: copies share their nodes until one of them writes, and then it copies the path to
// what it changes. It is a B-tree.
//
// Called by timeline, which keeps a copy for each snapshot, by image, whose images share what did not change, and by
// sessioncache. A map may be read from any
// goroutine while nobody writes to that copy.
//
// Writes are functions, not methods. The compiler generates a generic function only where it is called,
// but a method in every package that can reach its type.
//
// Never takes a lock.
package tree
