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
	loginBytes, refused := c.n.Server().LoginMemory()
	e.gauge("ottla_login_bytes", "Bytes charged to SASL exchanges in progress.", float64(loginBytes))
	refusals := e.family(counter, "ottla_logins_refused_total", "Logins refused for lack of memory, with labels for the first 20 addresses.", "address")
	for _, address := range slices.Sorted(maps.Keys(refused)) {
		refusals(float64(refused[address]), address)
	}
	c.telemetry(e)
	var denied int64
	if a := c.n.Authorizer(); a != nil {
		denied = a.Denied()
	}
	e.counter("ottla_authorization_denied_total", "Operations that the authorizer denied.", denied)
	up := e.family(gauge, "ottla_credential_refresh_up", "0 while a token endpoint, JWKS URL or KDC fails, otherwise 1.", "dependency")
	failures := e.family(counter, "ottla_credential_refresh_failures_total", "Failed requests to a token endpoint, JWKS URL or KDC.", "dependency")
	for _, s := range c.n.Security().Dependencies() {
		if s.Failing {
			up(0, string(s.Dependency))
		} else {
			up(1, string(s.Dependency))
		}
		failures(float64(s.Failures), string(s.Dependency))
	}
	var lookupFailures int64
	if network, ok := c.n.Env().Net().(interface{ LookupFailures() int64 }); ok {
		lookupFailures = network.LookupFailures()
	}
	e.counter("ottla_dns_lookup_failures_total", "Connections to other nodes for which DNS failed or was too slow.", lookupFailures)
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
