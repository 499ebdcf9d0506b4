// Package storetest runs object stores for the interop tests, on the loopback interface and with dummy keys.
// SeaweedFS's weed, azurite-blob and fake-gcs-server must be on the PATH; .ci/tools.sh installs them.
package storetest
