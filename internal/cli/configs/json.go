package configs

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

var errAbsent = errors.New("it does not exist")

type entityJSON struct {
	// Entity has the name by --entity-type, and null for a default.
	Entity  map[string]*string `json:"entity"`
	Configs []settingJSON      `json:"configs"`
	Error   *string            `json:"error"`
}

type settingJSON struct {
	Name      string  `json:"name"`
	Value     *string `json:"value"`
	Source    string  `json:"source"`
	Sensitive bool    `json:"sensitive"`
}

func newEntityJSON(kind, name string, err error) entityJSON {
	out := entityJSON{Entity: map[string]*string{kind: command.NonEmpty(name)}, Error: command.ErrorText(err)}
	if err == nil {
		out.Configs = []settingJSON{}
	}
	return out
}

func (e entity) json(kind string) entityJSON {
	out := newEntityJSON(kind, e.name, e.err)
	for _, c := range e.settings {
		if c.IsSensitive {
			c.Value = nil
		}
		out.Configs = append(out.Configs, settingJSON{c.Name, c.Value, sourceText(c.Source), c.IsSensitive})
	}
	return out
}

func quotaJSON(q kmsg.DescribeClientQuotasResponseEntry) entityJSON {
	out := entityJSON{Entity: map[string]*string{}}
	for _, e := range quotaEntities {
		for _, at := range q.Entity {
			if at.Type == e.code {
				out.Entity[e.kind] = at.Name
			}
		}
	}
	for _, v := range q.Values {
		out.Configs = append(out.Configs, settingJSON{Name: v.Key, Value: new(strconv.FormatFloat(v.Value, 'f', -1, 64)), Source: "QUOTA"})
	}
	slices.SortFunc(out.Configs, func(a, b settingJSON) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func credentialsJSON(u kmsg.DescribeUserSCRAMCredentialsResponseResult) entityJSON {
	out := newEntityJSON(entityUsers, u.User, admin.AnswerError(u.ErrorCode, u.ErrorMessage))
	for _, c := range u.CredentialInfos {
		out.Configs = append(out.Configs, settingJSON{Name: kadm.ScramMechanism(c.Mechanism).String(), Value: new(fmt.Sprint("iterations=", c.Iterations)), Source: "SCRAM"})
	}
	return out
}
