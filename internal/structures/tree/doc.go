// Package tree owns Map, a sorted map that is copied at no cost: copies share their nodes until one of them writes, and then it copies the path to
// what it changes. It is a B-tree.
//
// Called by timeline, which keeps a copy for each snapshot, and by image, whose images share what did not change. A map may be read from any
// goroutine while nobody writes to that copy.
//
// It has no more methods than these two need: the compiler makes each of them for every type of keys and values.
//
// Never takes a lock.
package tree
