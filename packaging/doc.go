// Command packaging builds the archives, Linux packages and container images of a release, and its
// packages for Python, npm and Maven:
//
//	go -C packaging run .
//
// It needs Go, git and, for the jar, Maven. It publishes nothing. It is a module of its own, so that
// the product does not depend on packaging libraries.
package main
