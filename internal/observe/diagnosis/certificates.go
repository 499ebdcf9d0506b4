package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

const certificateExpires Kind = "certificate_expires"

// renewWithin is also the threshold of the alert OttlaCertificateExpires.
const renewWithin = 14 * 24 * time.Hour

// certificateFindings returns a finding for each node with a certificate that expires soon, by that node's clock. None makes
// the cluster unhealthy, because a script that renews certificates waits for a healthy cluster before each restart.
func (o *Observation) certificateFindings() (all []Finding) {
	reports := o.Reports()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		f := Finding{
			Severity: Note, Kind: certificateExpires, Node: &id, Title: fmt.Sprintf("Node %d trusts a certificate that expires within 14 days, or has expired", id),
			Remedies: []string{"replace the store's file; the node loads it without a restart"},
		}
		for _, c := range reports[id].Certificates {
			if left := c.Expires.Sub(reports[id].Time); left < renewWithin {
				f.addCertificate(c, left)
			}
		}
		if f.Evidence != nil {
			all = append(all, f)
		}
	}
	return all
}

// addCertificate leaves the finding a note for a truststore, which may have an authority that no certificate needs any more.
func (f *Finding) addCertificate(c condition.Certificate, left time.Duration) {
	when := "expired at " + c.Expires.UTC().Format(time.RFC3339)
	if left > 0 {
		when = fmt.Sprintf("expires at %s, in %s", c.Expires.UTC().Format(time.RFC3339), roughly(left))
	}
	f.Evidence = append(f.Evidence, fmt.Sprintf("a certificate in the %s of listener %s %s", c.Store, c.Listener, when))
	switch {
	case c.Store != "keystore", f.Severity == Failing:
	case left > 0:
		f.Severity, f.gist = Risk, "a certificate expires soon"
		f.Title = fmt.Sprintf("A certificate of node %d expires within 14 days", *f.Node)
	default:
		f.Severity, f.gist = Failing, "a certificate has expired"
		f.Title = fmt.Sprintf("A certificate of node %d has expired, so new TLS connections fail", *f.Node)
	}
}
