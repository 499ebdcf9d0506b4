package console

import (
	"net/http"
	"strconv"

	"github.com/ottla-io/ottla/internal/acl"
)

// Lab injects faults into the nodes of a development cluster.
type Lab interface {
	Nodes() []LabNode
	// Do starts one of a node's Actions.
	Do(node int32, action string) error
}

// LabNode is a node of a Lab.
type LabNode struct {
	ID                 int32
	Role, State, Error string
	Actions            []string
}

type labPage struct {
	Leader    int32
	Nodes     []LabNode
	Elections []election
	Events    []event
}

const noLab = "Only the console of ottla cluster has a lab."

func (r *request) lab() page {
	if r.c.o.Lab == nil {
		return notFound(noLab)
	}
	elections, _ := r.cluster.elections(0, 1)
	return page{Title: "Lab", template: "lab", data: labPage{r.cluster.Leader, r.c.o.Lab.Nodes(), elections, r.events()}}
}

func (r *request) labAction() page {
	if r.c.o.Lab == nil {
		return notFound(noLab)
	}
	if p, denied := r.denied(acl.Alter, acl.ResourceCluster, acl.ClusterName); denied {
		return p
	}
	id, err := strconv.ParseInt(r.http.PostFormValue("node"), 10, 32)
	if err != nil {
		return failed(http.StatusBadRequest, "The node must be a number.")
	}
	action := r.http.PostFormValue("action")
	if err := r.c.o.Lab.Do(int32(id), action); err != nil {
		return failed(http.StatusConflict, sentence(err.Error()))
	}
	r.c.log().Info("Lab action", "action", action, "target", id, "principal", r.viewer.Principal)
	return page{redirect: "/lab"}
}
