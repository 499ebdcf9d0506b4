package console

import (
	"errors"
	"net/http"
	"slices"
	"time"
)

// Lab injects faults into the nodes of a development cluster.
type Lab interface {
	Nodes() []LabNode
	// Do starts one of a node's Actions.
	Do(node int32, action string) error
	// Leader and ActiveController return a responsive node, or ErrNoLeader during an election.
	Leader(topic string, partition int32) (int32, error)
	ActiveController() (int32, error)

	// Inject adds a request fault to all brokers. Faults lists it until Remove.
	Inject(RequestFault) (id int, err error)
	Faults() []LabFault
	Remove(id int) (_ LabFault, found bool)

	// CheckRecovered returns nil if all nodes run and all replicas are in sync, or else what is missing.
	CheckRecovered() error
	// Describe returns a line of JSON with the cluster's addresses and passwords.
	Describe(consoleURL string) []byte
}

// ErrNoLeader is the error of a Lab for a partition or quorum that may soon have a leader again.
var ErrNoLeader = errors.New("no responsive leader")

// RequestFault says what happens to which requests of clients. See ottlatest.Fault.
type RequestFault struct {
	API, Topic   string
	Count        int
	Error        string
	Delay        time.Duration
	LoseResponse bool
}

// LabFault is an injected RequestFault.
type LabFault struct {
	ID, Hits int
	RequestFault
}

// LabNode is a node of a Lab.
type LabNode struct {
	ID                 int32
	Role, State, Error string
	Actions            []string
	IsChanging         bool // it is starting or stopping
}

// labActions has the actions of all states. Each keeps its place on a node's card, so that a second click cannot hit another.
var labActions = []string{"start", "stop", "kill", "freeze", "thaw", "corrupt", "isolate", "reconnect", "hang disk", "fill disk", "heal disk"}

// Buttons returns all actions. Those that apply are Current.
func (n LabNode) Buttons() (all []menuItem) {
	for _, action := range labActions {
		all = append(all, menuItem{Text: action, Current: slices.Contains(n.Actions, action)})
	}
	return all
}

type labPage struct {
	Leader    int32
	Nodes     []LabNode
	Faults    []LabFault
	Elections []election
	Events    []event
}

const noLab = "Only the console of ottla cluster has a lab."

func (r *request) lab() page {
	if r.c.o.Lab == nil {
		return notFound(noLab)
	}
	elections, _ := r.cluster.elections(0, 1)
	return page{Title: "Lab", template: "lab", data: labPage{r.cluster.Leader, r.c.o.Lab.Nodes(), r.c.o.Lab.Faults(), elections, r.events()}}
}

func (r *request) labAction() page {
	if result := r.actInLab(); result.status != http.StatusOK {
		return failed(result.status, result.Error)
	}
	return page{redirect: "/lab"}
}
