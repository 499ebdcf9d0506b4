// Package storagetest holds the fixtures that the tests of the storage packages share. Only tests
// import it.
//
// Never becomes part of the binary.
package storagetest
