package monitor

import (
	"maps"
	"slices"
)

// security reports authentications and the expiry of certificates.
func (c *collector) security(e *exposition) {
	succeeded, failed, expired := c.n.Server().Logins()
	e.counter("kafka_server_socketservermetrics_successful_authentication_total", "Successful authentications and re-authentications.", succeeded)
	e.counter("kafka_server_socketservermetrics_failed_authentication_total", "Failed TLS handshakes and SASL exchanges.", failed)
	e.counter("kafka_server_socketservermetrics_expired_connections_killed_count", "Connections closed because their session expired.", expired)
	var denied int64
	if a := c.n.Authorizer(); a != nil {
		denied = a.Denied()
	}
	e.counter("ottla_authorization_denied_total", "Operations that the authorizer denied.", denied)
	sample := e.family(gauge, "ottla_certificate_expiry_timestamp_seconds", "When the first certificate of a store expires.", "listener", "store")
	endpoints := c.n.Security().All()
	for _, listener := range slices.Sorted(maps.Keys(endpoints)) {
		if store := endpoints[listener].Profile().Store; store != nil {
			expiry := store.Expiry()
			for _, kind := range slices.Sorted(maps.Keys(expiry)) {
				sample(float64(expiry[kind].Unix()), listener, kind)
			}
		}
	}
}
