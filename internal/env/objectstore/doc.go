// Package objectstore implements env.ObjectStore with a directory and with S3.
//
// Called by env/real and env/process. It retries a request to S3 a few times, as the AWS SDK does.
// During a longer outage, the caller must back off and retry.
//
// Never uploads to S3 without a checksum, and never holds more than a small buffer of an upload in
// memory.
package objectstore
