package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/krberror"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/refresh"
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

// assumeKeyVersion gives a version number that the keytab lacks to the principal's newest keys, as
// Java does. ktutil and ktpass write whatever number they are told.
func assumeKeyVersion(keys *keytab.Keytab, name types.PrincipalName, version int) {
	type kind struct {
		realm  string
		cipher int32
	}
	best := map[kind]int{}
	for i, e := range keys.Entries {
		k := kind{e.Principal.Realm, e.Key.KeyType}
		j, seen := best[k]
		better := !seen || int(keys.Entries[j].KVNO) != version && (int(e.KVNO) == version || e.KVNO > keys.Entries[j].KVNO)
		if better && slices.Equal(e.Principal.Components, name.NameString) {
			best[k] = i
		}
	}
	for _, i := range best {
		keys.Entries[i].KVNO = uint32(version)
	}
}

// missingVersion finds, in the library's error, the key version that the KDC has used.
var missingVersion = regexp.MustCompile(`matching key not found in keytab.* kvno: (\d+)`)

// logIn gets a ticket-granting ticket with the client's keytab.
func logIn(c *client.Client) (*ticket, error) {
	for retried := false; ; retried = true {
		req, err := messages.NewASReqForTGT(c.Credentials.Domain(), c.Config, c.Credentials.CName())
		if err != nil {
			return nil, err
		}
		rep, err := c.ASExchange(c.Credentials.Domain(), req, 0)
		if err == nil {
			return &ticket{Ticket: rep.Ticket, key: rep.DecryptedEncPart.Key}, nil
		}
		m := missingVersion.FindStringSubmatch(err.Error())
		if m == nil || retried {
			return nil, err
		}
		version, _ := strconv.Atoi(m[1])
		assumeKeyVersion(c.Credentials.Keytab(), c.Credentials.CName(), version)
	}
}

// kerberosLogin gets service tickets with a keytab or a ticket cache.
type kerberosLogin struct {
	options map[string]string
	service string
	tickets *refresh.Cache[ticket] // by host
}

// ticket is what a client needs to present a Kerberos ticket.
type ticket struct {
	messages.Ticket
	key     types.EncryptionKey
	owner   *credentials.Credentials
	expires time.Time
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
	l.tickets = refresh.Open(o.Lease, fmt.Sprintf("%q %q %v %v", l.service, options, backoff, maxBackoff), refresh.Source[ticket]{
		Dependency: refresh.KDC, Address: l.service + "/", Backoff: backoff, MaxBackoff: maxBackoff,
		Fetch: func(_ context.Context, host string) (refresh.Item[ticket], error) {
			t, err := l.fetch(host)
			if e, ok := errors.AsType[krberror.Krberror](err); err != nil && (!ok || e.RootCause != krberror.NetworkingError) {
				err = fmt.Errorf("%w: %w", refresh.ErrRefused, err)
			}
			return refresh.Item[ticket]{Value: t, RenewAt: ticketWindow.RenewAt(t.expires), Expires: t.expires}, err
		},
	})
	return l.start, nil
}

// load reads the files, which may have been replaced. tgt is set if it comes from a ticket cache.
func (l *kerberosLogin) load() (c *client.Client, tgt *ticket, err error) {
	defer recoverMalformed(&err)
	conf, err := loadKrb5Conf()
	if err != nil {
		return nil, nil, err
	}
	if l.options["keyTab"] == "" && strings.EqualFold(l.options["useTicketCache"], "true") {
		path := cmp.Or(l.options["ticketCache"], os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid()))
		cache, err := credentials.LoadCCache(strings.TrimPrefix(path, "FILE:"))
		if err != nil {
			return nil, nil, err
		}
		if c, err = client.NewFromCCache(cache, conf); err != nil {
			return nil, nil, err
		}
		entry, _ := cache.GetEntry(ticketGrantingService(cache.DefaultPrincipal.Realm)) // NewFromCCache has found it
		tgt = &ticket{key: entry.Key}
		return c, tgt, tgt.Unmarshal(entry.Ticket)
	}
	keys, err := loadKeytab(l.options)
	if err != nil {
		return nil, nil, err
	}
	name, realm, _ := strings.Cut(l.options["principal"], "@")
	return client.NewWithKeytab(name, cmp.Or(realm, conf.LibDefaults.DefaultRealm), keys, conf, client.DisablePAFXFAST(true)), nil, nil
}

func ticketGrantingService(realm string) types.PrincipalName {
	return types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+realm)
}

// fetch asks the KDC for a service ticket. The library's GetServiceTicket does not tell its expiry.
func (l *kerberosLogin) fetch(host string) (_ ticket, err error) {
	defer recoverMalformed(&err)
	c, tgt, err := l.load()
	if err != nil {
		return ticket{}, err
	}
	defer c.Destroy()
	home := c.Credentials.Domain()
	if tgt == nil {
		if tgt, err = logIn(c); err != nil {
			return ticket{}, err
		}
	}
	realm := cmp.Or(c.Config.ResolveRealm(host), home)
	if realm != home {
		if *tgt, err = exchangeTicket(c, *tgt, ticketGrantingService(realm), home); err != nil {
			return ticket{}, err
		}
	}
	return exchangeTicket(c, *tgt, types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, l.service+"/"+host), realm)
}

func exchangeTicket(c *client.Client, tgt ticket, service types.PrincipalName, realm string) (ticket, error) {
	_, rep, err := c.TGSREQGenerateAndExchange(service, realm, tgt.Ticket, tgt.key, false)
	return ticket{rep.Ticket, rep.DecryptedEncPart.Key, c.Credentials, rep.DecryptedEncPart.EndTime}, err
}

// request returns an AP-REQ for a host, and its session key.
func (l *kerberosLogin) request(host string) (_ []byte, key types.EncryptionKey, err error) {
	t, err := l.tickets.Get(strings.ToLower(host))
	if err != nil {
		return nil, key, err
	}
	token, err := spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: t.owner}, t.Ticket, t.key, []int{gssapi.ContextFlagInteg}, nil)
	if err != nil {
		return nil, key, err
	}
	message, err := token.Marshal()
	return message, t.key, err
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
