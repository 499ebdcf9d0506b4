// Command packaging builds the archives, Linux packages and container images of a release:
//
//	go -C packaging run .
//
// It needs only Go and git, and publishes nothing. It is a module of its own, so that the
// product does not depend on packaging libraries.
package main
