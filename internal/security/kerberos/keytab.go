package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/krberror"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/ottla-io/ottla/internal/config"
)

// LoadKeytab reads a keytab. Where any version of a key would do, the library takes the one with the
// latest timestamp, but ktutil stamps entries anew when it merges files. So the entries get timestamps
// in the order of their versions.
func LoadKeytab(path string) (*keytab.Keytab, error) {
	data, err := config.ReadReferencedFile(path)
	if err != nil {
		return nil, err
	}
	keys := keytab.New()
	if keys.Unmarshal(data) != nil { // the error quotes the file
		return nil, fmt.Errorf("%s is not a keytab", path)
	}
	order := make([]int, len(keys.Entries)) // the type of an entry is not exported
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := keys.Entries[i], keys.Entries[j]
		return cmp.Or(cmp.Compare(a.KVNO, b.KVNO), a.Timestamp.Compare(b.Timestamp))
	})
	for rank, i := range order {
		keys.Entries[i].Timestamp = time.Unix(int64(rank), 0)
	}
	return keys, nil
}

// IsWrongKey reports whether an error says that no key of a keytab decrypts a message.
func IsWrongKey(err error) bool {
	cause, ok := errors.AsType[krberror.Krberror](err)
	return ok && cause.RootCause == krberror.DecryptingError
}

// Ciphers returns the encryption types of a principal's keys. An empty realm stands for any.
func Ciphers(keys *keytab.Keytab, name types.PrincipalName, realm string) (ciphers []int32) {
	for _, e := range keys.Entries {
		if slices.Equal(e.Principal.Components, name.NameString) && cmp.Or(realm, e.Principal.Realm) == e.Principal.Realm {
			ciphers = append(ciphers, e.Key.KeyType)
		}
	}
	slices.Sort(ciphers)
	return slices.Compact(ciphers)
}

// AssumeKeyVersion gives a version number that the keytab lacks to the principal's newest keys, as
// Java does. ktutil and ktpass write whatever number they are told.
func AssumeKeyVersion(keys *keytab.Keytab, name types.PrincipalName, version int) {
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
