package kubernetes

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/setup"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The keys of the Secrets. Those of the nodes' Secret are cert-manager's.
const (
	idKey         = "cluster-id"
	caKey         = "ca.key"
	trustStoreKey = "ca.crt"
	keyStoreKey   = "tls-combined.pem"
)

const (
	clientFile  = "/etc/ottla/admin.properties"
	renewBefore = 183 * 24 * time.Hour
)

// provideKeys gives the cluster its id and its certificate, and this Job's tools their login.
func (j *job) provideKeys(ctx context.Context) error {
	identity, err := j.readSecret(ctx, j.identitySecret())
	if errors.Is(err, errNotFound) {
		identity, err = j.createIdentity(ctx)
	}
	if err != nil {
		return err
	}
	clusterID := string(identity.Data[idKey])
	if _, err := uuid.Parse(clusterID); err != nil {
		return fmt.Errorf("the key %s of the Secret %s is no cluster id; delete the Secret, and restore it: %w", idKey, j.identitySecret(), err)
	}
	if err := j.markVolumes(ctx, clusterID); err != nil {
		return err
	}
	if !j.goal.CertManager {
		if err := j.certify(ctx, identity); err != nil {
			return err
		}
	}
	nodes, err := j.readSecret(ctx, j.goal.TLSSecret)
	if errors.Is(err, errNotFound) {
		return waiting{"Waiting for the Secret " + j.goal.TLSSecret, "cert-manager issues it; kubectl describe certificate shows its progress"}
	}
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(setup.KeyStorePath, nodes.Data[keyStoreKey], 0o600),
		os.WriteFile(setup.TrustStorePath, nodes.Data[trustStoreKey], 0o600),
		os.WriteFile(clientFile, setup.NodeClientFile(j.voterHosts()), 0o600))
}

// renew is the work of the CronJob.
func (j *job) renew(ctx context.Context) (err error) {
	if j.set, j.goal, err = j.readGoal(ctx); err != nil {
		return err
	}
	identity, err := j.readSecret(ctx, j.identitySecret())
	if errors.Is(err, errNotFound) {
		return errors.Join(err, j.refuseUsedVolumes(ctx))
	}
	if err != nil {
		return err
	}
	if err := j.markVolumes(ctx, string(identity.Data[idKey])); err != nil {
		return err
	}
	if err := j.certify(ctx, identity); err != nil {
		return err
	}
	j.say("Done: the nodes' certificate is not due for renewal.")
	return nil
}

func (j *job) readSecret(ctx context.Context, name string) (secret, error) {
	return get[secret](ctx, j.api, j.api.core("secrets/"+name))
}

// store creates a Secret, or changes one that nobody else has changed since it was read.
func (j *job) store(ctx context.Context, name string, s secret) error {
	s.Metadata = metadata{Name: name, ResourceVersion: s.Metadata.ResourceVersion}
	if s.Metadata.ResourceVersion == "" {
		return send(ctx, j.api, http.MethodPost, j.api.core("secrets"), s)
	}
	return send(ctx, j.api, http.MethodPatch, j.api.core("secrets/"+name), s)
}

// createIdentity creates the Secret with the cluster's id. The Secret has no label, so that no tool takes it for a leftover of the chart.
func (j *job) createIdentity(ctx context.Context) (secret, error) {
	if err := j.refuseUsedVolumes(ctx); err != nil {
		return secret{}, err
	}
	clusterID := uuid.Draw(func(b []byte) { _, _ = rand.Read(b) }).String()
	identity := secret{Immutable: j.goal.CertManager, Data: map[string][]byte{idKey: []byte(clusterID)}}
	if err := j.store(ctx, j.identitySecret(), identity); err != nil {
		return secret{}, err
	}
	j.say("Created cluster %s, in the Secret %s.", clusterID, j.identitySecret())
	return j.readSecret(ctx, j.identitySecret())
}

// authority returns the cluster's CA. It first adds one to an identity that has only an id, and makes that Secret immutable.
func (j *job) authority(ctx context.Context, identity secret) (*certs.Authority, error) {
	if len(identity.Data) > 1 {
		authority, err := certs.LoadAuthority(identity.Data[trustStoreKey], identity.Data[caKey])
		if err != nil {
			return nil, fmt.Errorf("the Secret %s has no valid CA; delete it, and restore it from your copy: %w", j.identitySecret(), err)
		}
		return authority, nil
	}
	authority, err := setup.NewAuthority(string(identity.Data[idKey]), time.Now())
	if err != nil {
		return nil, err
	}
	key, err := authority.KeyPEM()
	if err != nil {
		return nil, err
	}
	identity.Immutable = true
	identity.Data = map[string][]byte{caKey: key, trustStoreKey: authority.PEM}
	if err := j.store(ctx, j.identitySecret(), identity); err != nil {
		return nil, err
	}
	j.say("Created the cluster's CA, in the Secret %s.", j.identitySecret())
	return authority, nil
}

// certify issues the nodes' certificate if it is missing or due. The nodes load a new one while they run.
func (j *job) certify(ctx context.Context, identity secret) error {
	authority, err := j.authority(ctx, identity)
	if err != nil {
		return err
	}
	nodes, err := j.readSecret(ctx, j.goal.TLSSecret)
	switch {
	case errors.Is(err, errNotFound):
		nodes.Data = map[string][]byte{trustStoreKey: authority.PEM}
	case err != nil:
		return err
	default:
		old, err := certs.IssuedBy(nodes.Data[keyStoreKey], authority.PEM)
		if err != nil {
			return fmt.Errorf("the Secret %s is not from the CA in %s, so it is not replaced (%w). To change to that CA, which locks out "+
				"all clients until they have new files: kubectl -n %s delete secret %[1]s", j.goal.TLSSecret, j.identitySecret(), err, j.namespace)
		}
		if !isDue(old, j.goal.Hosts, time.Now()) {
			return nil
		}
	}
	if nodes.Data[keyStoreKey], err = setup.IssueNodeKey(authority, time.Now(), j.goal.Hosts); err != nil {
		return err
	}
	if err := j.store(ctx, j.goal.TLSSecret, nodes); err != nil {
		return err
	}
	j.say("Issued the nodes' certificate for %s.", strings.Join(j.goal.Hosts, ", "))
	return nil
}

func isDue(c *x509.Certificate, hosts []string, now time.Time) bool {
	isMissing := func(host string) bool { return c.VerifyHostname(strings.Replace(host, "*", "pod", 1)) != nil }
	return c.NotAfter.Sub(now) < renewBefore || slices.ContainsFunc(hosts, isMissing)
}
