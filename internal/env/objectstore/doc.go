// Package objectstore implements env.ObjectStore with a directory, S3, Azure Blob Storage and Google
// Cloud Storage.
//
// Called by env/real and env/process. It retries a request to a service a few times, as the AWS SDK does.
// During a longer outage, the caller must back off and retry.
//
// Never uploads to a service without a checksum, and never holds more than a small buffer of an upload in
// memory.
package objectstore
