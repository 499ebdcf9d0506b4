// Package wording checks that Ottla's messages are its own: it compares the string literals of the
// product with the strings in Apache Kafka's jars. Its tests need the build tag interop.
package wording
