package oauth

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

func TestAnUnsignedTokenKeepsTheFractionOfItsExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, err := NewUnsecuredValidator(Options{Settings: config.ClientView(map[string]string{handlerKey: unsecuredHandler}), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now() // a whole second
		encode := base64.RawURLEncoding.EncodeToString
		token := encode([]byte(`{"alg":"none"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"a","exp":%d.750}`, began.Unix())) + "."
		time.Sleep(749 * time.Millisecond)
		if _, expires, err := v.Validate(token); err != nil || expires.Sub(began) != 750*time.Millisecond {
			t.Errorf("the token expires after %v: %v", expires.Sub(began), err)
		}
		time.Sleep(time.Millisecond)
		if _, _, err := v.Validate(token); err == nil {
			t.Error("the token has expired, and is accepted")
		}
	})
}
