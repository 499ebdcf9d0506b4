package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/kubeapi"
)

const (
	goalAnnotation = "ottla.io/goal"
	stepInterval   = 2 * time.Second
	repeatInterval = 15 * time.Second // between two lines about the same wait
	// goalPatience is how long a new Job waits for its StatefulSet, which a tool may apply after the Job.
	goalPatience = 2 * time.Minute
	// outdatedExit makes Kubernetes end the Job instead of starting another pod.
	outdatedExit = 3
)

var errOutdated = errors.New("the StatefulSet has other values than this Job")

// goal is what the chart's values declare.
type goal struct {
	Job          string // that is to reach this goal
	Replicas     int
	IgnoreTopics string
	TLSSecret    string
	CertManager  bool
	Hosts        []string
}

type job struct {
	*command.Streams
	release
	api api

	// The last step has read these.
	set  statefulSet
	goal goal

	emptying string // the last line about a move of replicas
	said     waiting
	saidAt   time.Time
}

// waiting is the error of a step that must wait for Kubernetes or the cluster. The Job prints it, and takes the next step.
type waiting struct{ what, why string }

func (w waiting) Error() string {
	if w.why == "" {
		return w.what + "."
	}
	return w.what + ": " + w.why
}

func newJob(s *command.Streams, name string) (*job, error) {
	account := kubeapi.OfThisPod()
	if err := account.Check(); err != nil {
		return nil, err
	}
	namespace, err := account.Namespace()
	return &job{Streams: s, release: release{name, namespace}, api: api{account, namespace}}, err
}

// step does the next piece of work. It returns nil once the cluster is as the goal declares.
func (j *job) step(ctx context.Context) (err error) {
	if j.set, j.goal, err = j.readGoal(ctx); err != nil {
		return err
	}
	if j.set.Status.ObservedGeneration != j.set.Metadata.Generation {
		return waiting{what: "Waiting until Kubernetes has read the StatefulSet"}
	}
	if err := j.provideKeys(ctx); err != nil {
		return err
	}
	if j.set.Spec.Replicas < j.goal.Replicas {
		return j.scale(ctx)
	}
	pods, err := j.readPods(ctx)
	if err != nil {
		return err
	}
	if err := j.replaceBroken(ctx, pods); err != nil {
		return err
	}
	if err := awaitReady(ctx, pods); err != nil {
		return err
	}
	if err := j.resize(ctx); err != nil {
		return err
	}
	return j.replaceReady(ctx, pods)
}

// apply takes steps until the goal is reached, or until another Job has a later one.
func (j *job) apply(ctx context.Context, jobName string) error {
	err := j.awaitGoal(ctx, jobName)
	if err == nil {
		err = j.reachGoal(ctx, jobName)
	}
	switch {
	case err == nil:
		j.say("Done: all %d pods are ready, and have the chart's values.", j.goal.Replicas)
		return nil
	case errors.Is(err, errOutdated):
		j.say("Giving up, because %v. Either a later Job has taken over, or Kubernetes has refused the change; helm history shows which. "+
			"Delete this Job before you apply its values again.", err)
		return command.Exit(outdatedExit)
	}
	return errors.New("the Job was stopped before it was done; its next pod or the next Job goes on")
}

// awaitGoal waits until the StatefulSet names this Job.
func (j *job) awaitGoal(ctx context.Context, jobName string) error {
	for began := time.Now(); ctx.Err() == nil; pause(ctx) {
		_, g, err := j.readGoal(ctx)
		switch {
		case err != nil:
			j.report(err)
		case g.Job == jobName:
			return nil
		case time.Since(began) > goalPatience:
			return errOutdated
		}
	}
	return ctx.Err()
}

func (j *job) reachGoal(ctx context.Context, jobName string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // a step that moves replicas can take hours
		for pause(ctx); ctx.Err() == nil; pause(ctx) {
			if _, g, err := j.readGoal(ctx); err == nil && g.Job != jobName {
				cancel(errOutdated)
			}
		}
	}()
	for ; ctx.Err() == nil; pause(ctx) {
		err := j.step(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			j.report(err)
		}
	}
	return context.Cause(ctx)
}

func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(stepInterval):
	}
}

func (j *job) readGoal(ctx context.Context) (set statefulSet, g goal, err error) {
	if set, err = get[statefulSet](ctx, j.api, j.api.apps("statefulsets/"+j.name)); err != nil {
		return set, g, err
	}
	if err := json.Unmarshal([]byte(set.Metadata.Annotations[goalAnnotation]), &g); err != nil || g.Replicas < voterCount {
		return set, g, fmt.Errorf("the StatefulSet %s lacks a valid annotation %s; apply the chart again", j.name, goalAnnotation)
	}
	return set, g, nil
}

// readPods returns the pods that are to stay, by id, also those that do not exist at the moment.
func (j *job) readPods(ctx context.Context) (pods []pod, _ error) {
	for id := range j.goal.Replicas {
		p, err := j.readPod(ctx, id)
		if err != nil {
			return nil, err
		}
		pods = append(pods, p)
	}
	return pods, nil
}

func (j *job) readPod(ctx context.Context, id int) (pod, error) {
	p, err := get[pod](ctx, j.api, j.api.core("pods/"+j.pod(id)))
	p.id = id
	p.Metadata.Name = j.pod(id)
	if errors.Is(err, errNotFound) {
		return p, nil
	}
	return p, err
}

// tool runs another command of this binary with the nodes' login, and returns its output.
func (j *job) tool(ctx context.Context, args ...string) (string, error) {
	output, code := j.RunTool(ctx, append(args, "--command-config", clientFile)...)
	if code != 0 {
		return "", fmt.Errorf("ottla %s says:\n%s", strings.Join(args, " "), strings.TrimSpace(output))
	}
	return output, nil
}

// report prints a new wait at once, and a new reason for the same wait now and then.
func (j *job) report(err error) {
	w, isWait := errors.AsType[waiting](err)
	if !isWait {
		w = waiting{"Cannot go on yet", err.Error()}
	}
	if w == j.said || (w.what == j.said.what && time.Since(j.saidAt) < repeatInterval) {
		return
	}
	j.said = w
	j.saidAt = time.Now()
	j.say("%v", w)
}

func (j *job) say(format string, args ...any) {
	fmt.Fprintln(j.Out, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
