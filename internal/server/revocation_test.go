package server

import (
	"testing"

	"github.com/ottla-io/ottla/internal/security"
)

func TestAConnectionIsListedOnlyUnderItsLastCredential(t *testing.T) {
	conn := &connection{}
	s := &Server{conns: map[*connection]struct{}{conn: {}}, byCredential: map[string]map[*connection]struct{}{}}
	logIn := func(credential string) {
		g := new(security.Grant)
		g.Identity.Credential = credential
		s.storeGrant(conn, g)
	}
	logIn("old token")
	logIn("new token")
	if len(s.byCredential) != 1 || len(s.byCredential["new token"]) != 1 {
		t.Errorf("after a second login, the logins are %v", s.byCredential)
	}
	s.CloseRevokedLogins([]string{"old token", "alice"}) // a look at the connection would panic, since it has no listener
	s.forget(conn)
	logIn("late")
	if len(s.byCredential) != 0 {
		t.Errorf("after the close, the logins are %v", s.byCredential)
	}
}
