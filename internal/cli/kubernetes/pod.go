package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

type pod struct {
	id       int
	Metadata metadata
	Spec     struct{ NodeName string }
	Status   struct {
		PodIP                                    string
		Conditions                               []podCondition
		InitContainerStatuses, ContainerStatuses []containerStatus
	}
}

type podCondition struct{ Type, Status, Message string }

type containerStatus struct {
	Name             string
	Started          bool // it has passed its startup probe
	State, LastState containerState
}

type containerState struct {
	Running    *struct{}
	Waiting    *struct{ Reason, Message string }
	Terminated *struct {
		ExitCode        int
		Reason, Message string
	}
}

func (p pod) exists() bool     { return p.Metadata.UID != "" }
func (p pod) isStopping() bool { return !p.Metadata.DeletionTimestamp.IsZero() }
func (p pod) revision() string { return p.Metadata.Labels["controller-revision-hash"] }

// isReady reads the pod's condition. Its container stays ready when its host dies, because only the kubelet reports that.
func (p pod) isReady() bool {
	isSet := func(c podCondition) bool { return c.Type == "Ready" && c.Status == "True" }
	return !p.isStopping() && slices.ContainsFunc(p.Status.Conditions, isSet)
}

// server returns the status of the node's container, among those that a service mesh may have added.
func (p pod) server() containerStatus {
	for _, c := range p.Status.ContainerStatuses {
		if c.Name == "ottla" {
			return c
		}
	}
	return containerStatus{}
}

// trouble returns what Kubernetes knows about why the pod does not run, or "".
func (p pod) trouble() string {
	switch {
	case !p.exists():
		return "it does not exist yet. If that lasts, kubectl describe statefulset says why"
	case p.isStopping() && time.Now().Before(p.Metadata.DeletionTimestamp):
		return "it is stopping"
	case p.isStopping():
		return fmt.Sprintf("it is stopping on host %s, and is overdue. Only if that host is gone for good, run kubectl delete node %[1]s", p.Spec.NodeName)
	}
	for _, c := range p.Status.Conditions {
		if c.Type == "PodScheduled" && c.Status == "False" {
			return "it has no host: " + c.Message
		}
	}
	for _, c := range append(slices.Clone(p.Status.InitContainerStatuses), p.server()) {
		if trouble := c.trouble(); trouble != "" {
			return trouble
		}
	}
	if p.server().State.Running == nil {
		return "its container has not started"
	}
	return ""
}

func (c containerStatus) trouble() string {
	if c.State.Running != nil {
		return ""
	}
	exit := c.State.Terminated
	if exit == nil {
		exit = c.LastState.Terminated
	}
	isFailedExit := exit != nil && exit.ExitCode != 0
	switch waiting := c.State.Waiting; {
	case waiting != nil && waiting.Message != "" && (waiting.Reason != "CrashLoopBackOff" || !isFailedExit):
		return waiting.Reason + ": " + waiting.Message
	case isFailedExit:
		return fmt.Sprintf("it has exited with %d (%s). If a new value is the cause, correct it, or run helm rollback. Its log ends with:\n%s",
			exit.ExitCode, exit.Reason, strings.TrimSpace(exit.Message))
	}
	return ""
}

const (
	probeTimeout  = 5 * time.Second
	maxProbeBytes = 4096
)

var errSilent = errors.New("it does not respond")

// probe returns the node's reason for failing a health check, or errSilent if the node may well pass it.
func probe(ctx context.Context, p pod, route string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(p.Status.PodIP, httpPort)+route, nil)
	if err != nil {
		return fmt.Errorf("%w: %w", errSilent, err)
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return fmt.Errorf("%w on host %s: %w", errSilent, p.Spec.NodeName, err)
	}
	defer response.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(response.Body, maxProbeBytes)) // the status decides
	switch response.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusServiceUnavailable:
		return errors.New(strings.TrimSpace(string(reason)))
	}
	return fmt.Errorf("%w itself, but something else does, with %s", errSilent, response.Status)
}
