// Package sources checks mirrors of clusters that are not Apache Kafka with its defaults. A proxy gives a real
// broker the traits of other products, none of which is run.
package sources
