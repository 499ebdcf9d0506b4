package server

import (
	"reflect"
	"sync"

	"github.com/ottla-io/ottla/internal/uuid"
)

// fieldRole says what a field of a request or a response names.
type fieldRole int8

const (
	topicRole fieldRole = iota + 1
	topicIDRole
	groupRole
	transactionalIDRole
	keyRole // of FindCoordinator: a group or a transactional id
	messageRole
)

// fieldRoles has the names that Kafka's schemas give those fields, in the structs around an error code.
var fieldRoles = map[string]fieldRole{
	"Name": topicRole, "Topic": topicRole, "TopicName": topicRole, "TopicId": topicIDRole, "GroupId": groupRole, "Key": keyRole,
	"TransactionalId": transactionalIDRole, "V3AndBelowTransactionalId": transactionalIDRole, "ErrorMessage": messageRole,
}

type nameField struct {
	index int
	role  fieldRole
}

var nameFields sync.Map // reflect.Type → []nameField

// nameFieldsOf returns the fields of a struct that have a role.
func nameFieldsOf(t reflect.Type) (fields []nameField) {
	if known, ok := nameFields.Load(t); ok {
		return known.([]nameField)
	}
	for i := range t.NumField() {
		f := t.Field(i)
		role, hasRole := fieldRoles[f.Name]
		fits := f.Type == reflect.TypeFor[string]() || f.Type == reflect.TypeFor[*string]()
		if role == topicIDRole {
			fits = f.Type == reflect.TypeFor[uuid.UUID]()
		}
		if hasRole && fits {
			fields = append(fields, nameField{i, role})
		}
	}
	nameFields.Store(t, fields)
	return fields
}
