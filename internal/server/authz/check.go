package authz

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Handler serves a request that a check has let through.
type Handler func(req protocol.Request, respond func(protocol.Response))

// Check is the authorization of one API.
type Check struct {
	run func(c call, req protocol.Request, next Handler, respond func(protocol.Response))
	// waiver says why nothing runs in front of the handler.
	waiver string
}

// The checks that run nothing in front of the handler.
var (
	// Public APIs need no permission.
	Public = &Check{waiver: "public"}
	// ByController APIs are forwarded with the client's principal, and checked by the controller.
	ByController = &Check{waiver: "checked by the controller"}
	// InHandler APIs ask rpc.Context themselves, because only the handler knows their resources
	// (sessions, pages, topics to create), or because they must not allocate.
	InHandler = &Check{waiver: "checked by the handler"}
)

// Waived reports whether requests go straight to the handler.
func (k *Check) Waived() bool { return k.waiver != "" }

// Serve gives the authorized part of a request to next, and responds with what the client may see.
func (a *Authorizer) Serve(k *Check, ctx *rpc.Context, req protocol.Request, next Handler, respond func(protocol.Response)) {
	if k.Waived() {
		next(req, respond)
		return
	}
	k.run(call{ctx, a}, req, next, respond)
}

// call is the request that a check looks at.
type call struct {
	*rpc.Context
	a *Authorizer
}

// gate makes a check that lets a whole request pass, or refuses it with the error of decide.
func gate[Q protocol.Request](decide func(call, Q) *kerr.Error) *Check {
	return &Check{run: func(c call, req protocol.Request, next Handler, respond func(protocol.Response)) {
		if err := decide(c, req.(Q)); err != nil {
			respond(refusal(req, c.APIVersion, err))
		} else {
			next(req, respond)
		}
	}}
}

// filter makes a check that works on the parts of a request. narrow removes the denied parts from a
// shallow copy, and returns the function that adds their errors to the response and hides what the
// client may not see.
func filter[Q any, PQ interface {
	*Q
	protocol.Request
}, P protocol.Response](narrow func(call, PQ) func(P)) *Check {
	return &Check{run: func(c call, req protocol.Request, next Handler, respond func(protocol.Response)) {
		narrowed := PQ(new(*req.(PQ)))
		complete := narrow(c, narrowed)
		next(narrowed, func(resp protocol.Response) {
			if resp != nil {
				complete(resp.(P))
			}
			respond(resp)
		})
	}}
}

// then returns a check that runs k, and second on what k lets through.
func (k *Check) then(second *Check) *Check {
	return &Check{run: func(c call, req protocol.Request, next Handler, respond func(protocol.Response)) {
		k.run(c, req, func(req protocol.Request, respond func(protocol.Response)) { second.run(c, req, next, respond) }, respond)
	}}
}

// sift replaces a list by a new one of the items for which decide has no error. It returns what
// refuse makes of the others.
func sift[T, R any](items *[]T, decide func(T) *kerr.Error, refuse func(T, int16) R) (refused []R) {
	if *items == nil { // null often means "all", and an empty list "none"
		return nil
	}
	kept := make([]T, 0, len(*items))
	for _, item := range *items {
		if err := decide(item); err != nil {
			refused = append(refused, refuse(item, err.Code))
		} else {
			kept = append(kept, item)
		}
	}
	*items = kept
	return refused
}

// hide removes items from a list of a response, without touching memory that the handler may share.
func hide[T any](items *[]T, hidden func(T) bool) {
	*items = slices.DeleteFunc(slices.Clone(*items), hidden)
}

func unless(allowed bool, err *kerr.Error) *kerr.Error {
	if allowed {
		return nil
	}
	return err
}

func (c call) cluster(operation int8) *kerr.Error {
	return unless(c.AuthorizeCluster(operation), kerr.ClusterAuthorizationFailed)
}

func (c call) topic(operation int8, name string) *kerr.Error {
	return unless(c.Authorize(operation, acl.ResourceTopic, name), kerr.TopicAuthorizationFailed)
}

// topicOrID is topic for APIs that name topics by id from some version on. An unknown id does not
// reach the handler, whose image may know it.
func (c call) topicOrID(operation int8, name string, id uuid.UUID, firstVersionWithIDs int16) *kerr.Error {
	if c.APIVersion < firstVersionWithIDs {
		return c.topic(operation, name)
	}
	if t := c.a.current().Topics.ByID(id); t != nil {
		return c.topic(operation, t.Name)
	}
	return kerr.UnknownTopicId
}

func (c call) hiddenTopic(name string) bool { return !c.May(acl.Describe, acl.ResourceTopic, name) }

func (c call) group(operation int8, id string) *kerr.Error {
	return unless(c.Authorize(operation, acl.ResourceGroup, id), kerr.GroupAuthorizationFailed)
}

func (c call) transaction(operation int8, id string) *kerr.Error {
	return unless(c.Authorize(operation, acl.ResourceTransactionalID, id), kerr.TransactionalIdAuthorizationFailed)
}

// message explains a denial to the client. kafka.authorizer.logger has the details.
func message(code int16) *string {
	switch code {
	case kerr.TopicAuthorizationFailed.Code:
		return new("no ACL allows the client's principal this operation on the topic; ask an administrator for one")
	case kerr.GroupAuthorizationFailed.Code:
		return new("no ACL allows the client's principal this operation on the group; ask an administrator for one")
	case kerr.ClusterAuthorizationFailed.Code:
		return new("no ACL allows the client's principal this operation on the cluster; ask an administrator for one")
	}
	return nil
}
