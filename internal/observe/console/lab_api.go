package console

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	durations "github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// labTimeout bounds a call's waits for an election, a start or a shutdown.
const labTimeout = writeTimeout - 2*time.Second

// nodeActions need a node. With one, the Lab names those that its state allows.
var nodeActions = append([]string{"status", "stop", "kill", "freeze", "isolate", "hang disk", "fill disk", "corrupt"}, undoActions...)

// labResult is the response of POST /lab.json, which docs/test-tools.md documents.
type labResult struct {
	Node  int32  `json:"node,omitempty"`
	State string `json:"state,omitempty"`
	ID    int    `json:"id,omitempty"`
	Hits  *int   `json:"hits,omitempty"`
	Error string `json:"error,omitempty"`

	status int
}

func labFailure(status int, err error) labResult {
	return labResult{status: status, Error: sentence(err.Error())}
}

func (r *request) isLabCall() bool { return r.http.Pattern == "POST /lab" && r.wantsJSON() }

// LabURL returns the address at which the lab's API needs no login.
func LabURL(consoleURL, token string) string { return consoleURL + "/lab.json?token=" + token }

func (r *request) hasLabToken() bool {
	token := r.c.o.LabToken
	return token != "" && r.isLabCall() && subtle.ConstantTimeCompare([]byte(r.query.Get("token")), []byte(token)) == 1
}

// labCall serves the API. Unlike a page, it takes no snapshot, which would wait for frozen nodes.
func (r *request) labCall() response {
	r.identify()
	if r.hasLabToken() && r.http.PostForm.Encode() == "action=describe" {
		return response{status: http.StatusOK, contentType: "application/json", body: r.c.o.Lab.Describe(r.c.URL)}
	}
	result := r.actInLab()
	body, err := json.Marshal(result)
	if err != nil {
		return internalError(err.Error())
	}
	return response{status: result.status, contentType: "application/json", body: append(body, '\n')}
}

// actInLab carries out the form of the page or of the API.
func (r *request) actInLab() labResult {
	if r.c.o.Lab == nil {
		return labResult{status: http.StatusNotFound, Error: noLab}
	}
	if !r.hasLabToken() {
		if p, denied := r.denied(acl.Alter, acl.ResourceCluster, acl.ClusterName); denied {
			return labResult{status: p.status, Error: p.data.(failure).Error}
		}
	}
	form := newLabForm(r.http.PostForm)
	switch action := form.text("action"); {
	case action == "":
		return labFailure(http.StatusBadRequest, errors.New("the field action is missing; send the fields as a URL-encoded form"))
	case action == "describe":
		return labFailure(http.StatusBadRequest, errors.New("describe needs the labUrl that ottla cluster --json has printed, and takes no fields"))
	case action == "reset":
		return r.resetLab(form)
	case action == "inject":
		return r.injectFault(form)
	case action == "remove", action == "status" && form.has("id"):
		return r.actOnFault(action, form)
	case !slices.Contains(nodeActions, action) && !form.has("node") && !form.has("leaderOf"):
		return labFailure(http.StatusBadRequest, fmt.Errorf(
			"there is no action %.20q; use reset to undo all faults, inject or remove for requests, or with node or leaderOf: %s",
			action, strings.Join(nodeActions, ", ")))
	default:
		return r.actOnNode(action, form)
	}
}

func (r *request) logLabAction(action string, target int) {
	r.c.log().Info("Lab action", "action", action, "target", target, "principal", r.viewer.Principal)
}

func (r *request) injectFault(form *labForm) labResult {
	fault := RequestFault{
		API: form.text("api"), Topic: form.text("topic"), Count: int(form.number("count")), Error: form.text("error"),
		Delay: durations.Millis(form.number("delayMs")), LoseResponse: form.flag("loseResponse"),
	}
	if err := form.check(); err != nil {
		return labFailure(http.StatusBadRequest, err)
	}
	id, err := r.c.o.Lab.Inject(fault)
	if err != nil {
		return labFailure(http.StatusBadRequest, err)
	}
	r.logLabAction("inject", id)
	return labResult{status: http.StatusOK, ID: id, Hits: new(0)}
}

func (r *request) actOnFault(action string, form *labForm) labResult {
	form.require("id")
	id := int(form.number("id"))
	if err := form.check(); err != nil {
		return labFailure(http.StatusBadRequest, err)
	}
	act := r.findFault
	if action == "remove" {
		act = r.c.o.Lab.Remove
		r.logLabAction(action, id)
	}
	fault, found := act(id)
	if !found {
		return labFailure(http.StatusConflict, fmt.Errorf("there is no fault %d", id))
	}
	return labResult{status: http.StatusOK, ID: id, Hits: &fault.Hits}
}

func (r *request) findFault(id int) (_ LabFault, found bool) {
	for _, f := range r.c.o.Lab.Faults() {
		if f.ID == id {
			return f, true
		}
	}
	return LabFault{}, false
}

func (r *request) actOnNode(action string, form *labForm) labResult {
	find := r.nodeSelector(form)
	if err := form.check(); err != nil {
		return labFailure(http.StatusBadRequest, err)
	}
	ctx, cancel := context.WithTimeout(r.ctx, labTimeout)
	defer cancel()
	if !r.isLabCall() {
		cancel() // the page shows the progress instead of waiting for it
	}
	id, err := find()
	for errors.Is(err, ErrNoLeader) && pause(ctx) {
		id, err = find()
	}
	if err != nil {
		return labFailure(http.StatusConflict, err)
	}
	if action != "status" {
		if err := r.c.o.Lab.Do(id, action); err != nil {
			return labFailure(http.StatusConflict, err)
		}
		r.logLabAction(action, int(id))
	}
	node, err := r.awaitNode(ctx, id)
	switch {
	case err != nil:
		return labFailure(http.StatusConflict, err)
	case action == "start" && node.Error != "":
		return labFailure(http.StatusConflict, fmt.Errorf("node %d did not start: %s", id, node.Error))
	}
	return labResult{status: http.StatusOK, Node: id, State: node.State}
}

// nodeSelector reads the fields that choose a node.
func (r *request) nodeSelector(form *labForm) (find func() (int32, error)) {
	if form.has("leaderOf") {
		topic := form.text("leaderOf")
		partition := form.number("partition")
		return func() (int32, error) { return r.c.o.Lab.Leader(topic, partition) }
	}
	form.require("node")
	if form.text("node") == "controller" {
		return r.c.o.Lab.ActiveController
	}
	id := form.number("node")
	return func() (int32, error) { return id, nil }
}

// awaitNode returns a node when it is neither starting nor stopping, or when ctx ends.
func (r *request) awaitNode(ctx context.Context, id int32) (LabNode, error) {
	for {
		nodes := r.c.o.Lab.Nodes()
		i := slices.IndexFunc(nodes, func(n LabNode) bool { return n.ID == id })
		if i < 0 {
			return LabNode{}, fmt.Errorf("there is no node %d", id)
		}
		if !nodes[i].IsChanging || !pause(ctx) {
			return nodes[i], nil
		}
	}
}

// pause waits between two polls. It returns false if ctx ends first.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(5 * time.Millisecond):
		return true
	}
}
