package sasl

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/ottla-io/ottla/internal/config"
)

func loadKeytab(options map[string]string) (_ *keytab.Keytab, err error) {
	defer recoverMalformed(&err)
	path := strings.TrimPrefix(options["keyTab"], "file:")
	if path == "" || options["principal"] == "" {
		return nil, errors.New("the JAAS configuration needs a Krb5LoginModule with the options keyTab and principal")
	}
	data, err := config.ReadReferencedFile(path)
	if err != nil {
		return nil, err
	}
	keys := keytab.New()
	if keys.Unmarshal(data) != nil { // the error quotes the file
		return nil, fmt.Errorf("%s is not a keytab", path)
	}
	return keys, nil
}

// kerberosLogin gets service tickets with a keytab or a ticket cache.
type kerberosLogin struct {
	options map[string]string
	service string

	mu     sync.Mutex
	client *client.Client // nil after a failure, so that the files are read again
}

func gssapiClient(o Options, options map[string]string) (Client, error) {
	l := &kerberosLogin{options: options, service: cmp.Or(options["serviceName"], o.Settings.String("sasl.kerberos.service.name"))}
	if l.service == "" {
		return nil, errors.New("sasl.kerberos.service.name is not set")
	}
	return l.start, l.load()
}

func (l *kerberosLogin) load() (err error) {
	defer recoverMalformed(&err)
	conf, err := loadKrb5Conf()
	if err != nil {
		return err
	}
	if l.options["keyTab"] == "" && strings.EqualFold(l.options["useTicketCache"], "true") {
		path := cmp.Or(l.options["ticketCache"], os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid()))
		cache, err := credentials.LoadCCache(strings.TrimPrefix(path, "FILE:"))
		if err == nil {
			l.client, err = client.NewFromCCache(cache, conf)
		}
		return err
	}
	keys, err := loadKeytab(l.options)
	if err == nil {
		name, realm, _ := strings.Cut(l.options["principal"], "@")
		l.client = client.NewWithKeytab(name, cmp.Or(realm, conf.LibDefaults.DefaultRealm), keys, conf, client.DisablePAFXFAST(true))
	}
	return err
}

// request returns an AP-REQ for a host, and its session key.
func (l *kerberosLogin) request(host string) (_ []byte, key types.EncryptionKey, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.client == nil {
		if err := l.load(); err != nil {
			return nil, key, err
		}
	}
	ticket, key, err := l.client.GetServiceTicket(l.service + "/" + strings.ToLower(host))
	if err != nil {
		l.client.Destroy()
		l.client = nil
		return nil, key, err
	}
	token, err := spnego.NewKRB5TokenAPREQ(l.client, ticket, key, []int{gssapi.ContextFlagInteg}, nil)
	if err != nil {
		return nil, key, err
	}
	message, err := token.Marshal()
	return message, key, err
}

// start asks for no AP-REP: the server's wrap token proves that it knows the session key.
func (l *kerberosLogin) start(host string) ClientStep {
	var key types.EncryptionKey
	steps := 0
	return func(reply []byte) (message []byte, err error) {
		defer recoverMalformed(&err)
		switch steps++; steps {
		case 1:
			message, key, err = l.request(host)
			return message, err
		case 2:
			choice, err := gssapi.NewInitiatorWrapToken(noSecurityLayer, key)
			if err = cmp.Or(unwrapLayer(reply, key, true), err); err != nil {
				return nil, err
			}
			return choice.Marshal()
		}
		return nil, nil
	}
}
