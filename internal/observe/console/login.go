package console

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

const (
	sessionLifetime = 12 * time.Hour
	maxSessions     = 1000
	failureDelay    = 250 * time.Millisecond // one password is checked at a time, so this bounds guessing
)

var (
	errNoLogin = errors.New("no valid password or session")
	errBusy    = errors.New("too many logins wait")
	errNoUsers = errors.New("this node cannot check the password now, because it has not loaded the cluster's users; start a majority of the controllers, and try again")
)

// logins holds the sessions of a console.
type logins struct {
	cookie   string // has the port, because browsers share cookies between the ports of a host
	checking chan struct{}

	mu       sync.Mutex
	sessions map[string]session
	order    []string // tokens, oldest first
}

type session struct {
	user    string
	expires time.Time
	valid   credential
}

// credential reports whether the password that a user gave is still the user's.
type credential func(*node.Node) bool

func newLogins(port int) *logins {
	return &logins{cookie: fmt.Sprintf("ottla-%d", port), checking: make(chan struct{}, 1), sessions: map[string]session{}}
}

// needsLogin is decided for each request, because listeners can be added at run time.
func (c *Console) needsLogin(n *node.Node) bool {
	if c.exposed || n.Authorizer() != nil || len(n.Security().All()) > 0 {
		return true
	}
	for b := range n.Image().Cluster.Brokers() { // a controller's own listener may be plaintext
		for _, e := range b.Endpoints {
			if e.SecurityProtocol != 0 {
				return true
			}
		}
	}
	return false
}

// authenticate returns the user of a request: by session or by Basic authentication. The user is
// empty where the console needs no login.
func (c *Console) authenticate(n *node.Node, r *http.Request) (user string, err error) {
	if !c.needsLogin(n) {
		return "", nil
	}
	if user, password, ok := r.BasicAuth(); ok {
		_, err := c.checkPassword(n, r, user, password)
		return user, err
	}
	cookie, err := r.Cookie(c.logins.cookie)
	if err != nil {
		return "", errNoLogin
	}
	c.logins.mu.Lock()
	s, ok := c.logins.sessions[cookie.Value]
	c.logins.mu.Unlock()
	switch {
	case !ok:
		return "", endedSession("the node no longer knows it, as after a restart")
	case time.Now().After(s.expires):
		return "", endedSession("it is 12 hours old")
	case !s.valid(n):
		return "", endedSession("your user was removed, or its password has changed")
	}
	return s.user, nil
}

// endedSession says why a browser's session is no longer valid.
type endedSession string

func (e endedSession) Error() string { return "your session has ended, because " + string(e) }

// whyLoggedOut returns "" for a visitor who has had no session.
func whyLoggedOut(err error) string {
	if errors.As(err, new(endedSession)) {
		return sentence(err.Error())
	}
	return ""
}

// checkPassword returns errNoLogin for a wrong password, and errBusy or errNoUsers for one that it did not check.
func (c *Console) checkPassword(n *node.Node, r *http.Request, user, password string) (credential, error) {
	if !acquire(r.Context(), c.logins.checking) {
		return nil, errBusy
	}
	defer func() { <-c.logins.checking }()
	delay := time.After(failureDelay) // started first, so that the time does not tell whether the user exists
	if plain := plainCredential(user, password); plain(n) {
		return plain, nil
	}
	if !n.HasMetadata() {
		<-delay // the password may have been a guess at a PLAIN user's
		return nil, errNoUsers
	}
	if scram := scramCredential(n, user, password); scram != nil {
		return scram, nil
	}
	c.log().Info("Failed console login", "user", inspect.Clip(user), "peer", r.RemoteAddr)
	<-delay
	return nil, errNoLogin
}

// acquire takes a slot, unless that takes longer than queueTimeout.
func acquire(ctx context.Context, slots chan<- struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-time.After(queueTimeout):
	}
	return false
}

// plainCredential asks the PLAIN mechanism of each listener.
func plainCredential(user, password string) credential {
	return func(n *node.Node) bool {
		for _, e := range n.Security().All() {
			for _, m := range e.Profile().Mechanisms {
				if m.Name != "PLAIN" {
					continue
				}
				if _, id, err := m.Start()([]byte("\x00" + user + "\x00" + password)); err == nil && id != nil && id.User == user {
					return true
				}
			}
		}
		return false
	}
}

// scramCredential checks the SCRAM users of the metadata, whether or not a listener enables SCRAM.
func scramCredential(n *node.Node, user, password string) credential {
	for mechanism, h := range map[int8]func() hash.Hash{1: sha256.New, 2: sha512.New} {
		if stored := n.Image().Scram.Get(mechanism, user); stored != nil && scramMatches(h, stored, password) {
			return func(n *node.Node) bool {
				now := n.Image().Scram.Get(mechanism, user)
				return now != nil && bytes.Equal(now.ServerKey, stored.ServerKey)
			}
		}
	}
	return nil
}

// scramMatches derives the ServerKey of RFC 5802.
func scramMatches(h func() hash.Hash, stored *metadata.UserScramCredentialRecord, password string) bool {
	salted, err := pbkdf2.Key(h, password, stored.Salt, int(stored.Iterations), h().Size())
	if err != nil {
		return false
	}
	mac := hmac.New(h, salted)
	mac.Write([]byte("Server Key"))
	return hmac.Equal(mac.Sum(nil), stored.ServerKey)
}

func (l *logins) add(s session) (token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.order) == maxSessions {
		delete(l.sessions, l.order[0])
		l.order = slices.Delete(l.order, 0, 1)
	}
	token = rand.Text()
	l.sessions[token], l.order = s, append(l.order, token)
	return token
}

type loginForm struct {
	Next, User, Failure string
}

func (c *Console) askToLogIn(w http.ResponseWriter, form loginForm) {
	c.send(w, renderHTML(http.StatusUnauthorized, "login", form))
}

func (c *Console) logIn(w http.ResponseWriter, r *http.Request) {
	user, next := r.PostFormValue("user"), r.PostFormValue("next")
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsAny(next, "\\\t\r\n") {
		next = "/"
	}
	valid, err := c.checkPassword(c.o.Node().Node(), r, user, r.PostFormValue("password"))
	if errors.Is(err, errBusy) {
		refuseBusy(w)
		return
	}
	if errors.Is(err, errNoUsers) {
		c.send(w, renderHTML(http.StatusServiceUnavailable, "login", loginForm{next, user, sentence(err.Error())}))
		return
	}
	if err != nil {
		c.askToLogIn(w, loginForm{next, user, "The user name or the password is wrong."})
		return
	}
	c.log().Info("Console login", "user", user, "peer", r.RemoteAddr)
	http.SetCookie(w, &http.Cookie{
		Name: c.logins.cookie, Value: c.logins.add(session{user, time.Now().Add(sessionLifetime), valid}), Path: "/",
		HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:"),
	})
	http.Redirect(w, r, next, http.StatusSeeOther)
}

func (c *Console) logOut(w http.ResponseWriter, r *http.Request) {
	if cookie, err := r.Cookie(c.logins.cookie); err == nil {
		c.logins.mu.Lock()
		delete(c.logins.sessions, cookie.Value)
		c.logins.mu.Unlock()
	}
	http.SetCookie(w, &http.Cookie{Name: c.logins.cookie, Path: "/", MaxAge: -1})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}
