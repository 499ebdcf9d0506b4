package tiered

import "github.com/ottla-io/ottla/internal/condition"

// The kinds of conditions that tiered storage raises.
const (
	RemoteMetadataMissing condition.Kind = "remote_metadata_missing"
	RemoteStoreFailing    condition.Kind = "remote_store_failing"
)
