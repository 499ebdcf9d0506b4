// Package storagetest holds the fixtures that the tests of the storage packages share. Only tests
// import it.
package storagetest
