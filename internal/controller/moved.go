package controller

import "github.com/ottla-io/ottla/internal/controller/credentials"

// TokenHMAC has moved to package credentials.
func TokenHMAC(secret, id string) []byte { return credentials.TokenHMAC(secret, id) }
