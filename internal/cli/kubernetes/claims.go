package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

// The Job notes on the pods' volume claims what must outlive it, and the release.
const (
	clusterAnnotation = "ottla.io/cluster-id" // the volume may have data of this cluster
	cordonAnnotation  = "ottla.io/cordoned"   // "true" if the Job may have cordoned the broker
)

// maxPods is the chart's limit. The Job's Role names no further claim.
const maxPods = 64

// readClaim returns an empty claim if a pod has none.
func (j *job) readClaim(ctx context.Context, id int) (claim, error) {
	c, err := get[claim](ctx, j.api, j.api.core("persistentvolumeclaims/"+j.claim(id)))
	if errors.Is(err, errNotFound) {
		return c, nil
	}
	return c, err
}

// annotateClaim does nothing if the pod has no claim.
func (j *job) annotateClaim(ctx context.Context, id int, key, value string) error {
	patch := claim{metadata{Annotations: map[string]string{key: value}}}
	err := send(ctx, j.api, http.MethodPatch, j.api.core("persistentvolumeclaims/"+j.claim(id)), patch)
	if errors.Is(err, errNotFound) {
		return nil
	}
	return err
}

// refuseUsedVolumes fails if a claim belongs to a cluster. A new id or CA would lock that cluster's nodes out.
func (j *job) refuseUsedVolumes(ctx context.Context) error {
	withoutCopy := "the cluster needs a new CA, and each client a new file"
	if j.goal.CertManager { // the CA has a Secret of its own
		withoutCopy = "create it again"
	}
	for id := range maxPods {
		c, err := j.readClaim(ctx, id)
		if err != nil {
			return err
		}
		if clusterID := c.Metadata.Annotations[clusterAnnotation]; clusterID != "" {
			return waiting{"The Secret " + j.identitySecret() + " is missing", fmt.Sprintf(
				"the claim %[1]s has data of cluster %[2]s, so no new cluster is created, and no pod starts. Restore the Secret from your copy: "+
					"kubectl create -f %[3]s.yaml\nWithout a copy, %[7]s: "+
					"kubectl -n %[4]s create secret generic %[3]s --from-literal=%[5]s=%[2]s\n"+
					"To give up the data instead, uninstall the release, and delete its claims and the Secret %[6]s.",
				j.claim(id), clusterID, j.identitySecret(), j.namespace, idKey, j.goal.TLSSecret, withoutCopy)}
		}
	}
	return nil
}

// markVolumes notes the cluster's id on each claim. Pod 0's claim gets the note before the other pods start, so before there is any data.
func (j *job) markVolumes(ctx context.Context, clusterID string) error {
	for id := range max(j.goal.Replicas, j.set.Spec.Replicas) {
		c, err := j.readClaim(ctx, id)
		if err != nil {
			return err
		}
		switch owner := c.Metadata.Annotations[clusterAnnotation]; {
		case c.Metadata.UID == "" && id == 0 && j.set.Spec.Replicas == 1:
			return waiting{what: "Waiting for the claim " + j.claim(id)}
		case c.Metadata.UID == "", owner == clusterID:
		case owner != "":
			return fmt.Errorf("the claim %s has data of cluster %s, but the Secret %s is that of cluster %s; restore the right Secret, "+
				"or delete the claim and its pod to give up that data", j.claim(id), owner, j.identitySecret(), clusterID)
		default:
			if err := j.annotateClaim(ctx, id, clusterAnnotation, clusterID); err != nil {
				return err
			}
		}
	}
	return nil
}
