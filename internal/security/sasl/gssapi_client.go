package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/ottla-io/ottla/internal/security/kerberos"
	"github.com/ottla-io/ottla/internal/security/refresh"
)

func loadKeytab(options map[string]string) (_ *keytab.Keytab, err error) {
	defer recoverMalformed(&err)
	path := strings.TrimPrefix(options["keyTab"], "file:")
	if path == "" || options["principal"] == "" {
		return nil, errors.New("the JAAS configuration needs a Krb5LoginModule with the options keyTab and principal")
	}
	return kerberos.LoadKeytab(path)
}

// kerberosLogin gets service tickets with a keytab or a ticket cache.
type kerberosLogin struct {
	options map[string]string
	service string
	tickets *refresh.Cache[kerberos.Ticket] // by host
}

// ticketWindow lets a ticket outlast an outage of the KDC for half its lifetime.
var ticketWindow = refresh.Window{Factor: 0.33, Jitter: 0.05}

func gssapiClient(o Options, options map[string]string) (Client, error) {
	l := &kerberosLogin{options: options, service: cmp.Or(options["serviceName"], o.Settings.String("sasl.kerberos.service.name"))}
	if l.service == "" {
		return nil, errors.New("sasl.kerberos.service.name is not set; if the login is not Kerberos, set sasl.mechanism")
	}
	if _, _, err := l.load(); err != nil {
		return nil, err
	}
	backoff, maxBackoff := o.Settings.Millis("sasl.login.retry.backoff.ms"), o.Settings.Millis("sasl.login.retry.backoff.max.ms")
	l.tickets = refresh.Open(o.Lease, fmt.Sprintf("%q %q %v %v", l.service, options, backoff, maxBackoff), refresh.Source[kerberos.Ticket]{
		Dependency: refresh.KDC, Address: l.service + "/", Backoff: backoff, MaxBackoff: maxBackoff,
		Fetch: func(ctx context.Context, host string) (refresh.Item[kerberos.Ticket], error) {
			t, err := l.fetch(ctx, host)
			if err != nil && !errors.Is(err, kerberos.ErrUnreachable) {
				err = fmt.Errorf("%w: %w", refresh.ErrRefused, err)
			}
			return refresh.Item[kerberos.Ticket]{Value: t, RenewAt: ticketWindow.RenewAt(t.Expires), Expires: t.Expires}, err
		},
	})
	return l.start, nil
}

// ticketSource returns a ticket-granting ticket.
type ticketSource func(context.Context) (kerberos.Ticket, error)

// load reads the files, which may have been replaced.
func (l *kerberosLogin) load() (_ *kerberos.Config, _ ticketSource, err error) {
	defer recoverMalformed(&err)
	conf, err := kerberos.LoadConfig()
	if err != nil {
		return nil, nil, err
	}
	if l.options["keyTab"] == "" && strings.EqualFold(l.options["useTicketCache"], "true") {
		path := cmp.Or(l.options["ticketCache"], os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid()))
		tgt, err := kerberos.ReadCache(strings.TrimPrefix(path, "FILE:"))
		return conf, func(context.Context) (kerberos.Ticket, error) { return tgt, nil }, err
	}
	keys, err := loadKeytab(l.options)
	if err != nil {
		return nil, nil, err
	}
	account, err := conf.NewAccount(l.options["principal"], keys)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", l.options["keyTab"], err)
	}
	return conf, account.LogIn, nil
}

// fetch asks the KDC for a service ticket.
func (l *kerberosLogin) fetch(ctx context.Context, host string) (_ kerberos.Ticket, err error) {
	defer recoverMalformed(&err)
	conf, logIn, err := l.load()
	if err != nil {
		return kerberos.Ticket{}, err
	}
	tgt, err := logIn(ctx)
	if err != nil {
		return kerberos.Ticket{}, err
	}
	t, err := conf.ServiceTicket(ctx, tgt, l.service, host)
	if err == nil && isWeak(t.Key.KeyType) {
		return kerberos.Ticket{}, errWeakSession
	}
	return t, err
}

// request returns an AP-REQ for a host, and its session key.
func (l *kerberosLogin) request(host string) (_ []byte, key types.EncryptionKey, err error) {
	t, err := l.tickets.Get(strings.ToLower(host))
	if err != nil {
		return nil, key, err
	}
	token, err := spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: t.Owner}, t.Ticket, t.Key, []int{gssapi.ContextFlagInteg}, nil)
	if err != nil {
		return nil, key, err
	}
	message, err := token.Marshal()
	return message, t.Key, err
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
