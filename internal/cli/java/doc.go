// Package java writes values as the classes of Java do with which Kafka's tools print: floats, missing texts, the order of
// hash tables, and records through the deserializers that come with Kafka.
//
// Called by the packages of the tools.
//
// Never does I/O.
package java
