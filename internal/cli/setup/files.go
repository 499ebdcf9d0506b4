package setup

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// plan is the changes of one run, in their order. They wait until all checks have passed.
type plan []func() error

func (p *plan) add(step func() error) { *p = append(*p, step) }

func (p *plan) write(path string, data []byte, mode fs.FileMode) {
	p.add(func() error {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		return writeFile(path, data, mode, caller)
	})
}

func (p *plan) writeIfMissing(path string, data []byte, mode fs.FileMode) {
	if !exists(path) {
		p.write(path, data, mode)
	}
}

// rewrite replaces the text of a file that exists. It keeps the file's owner and mode, and a link to it.
func (p *plan) rewrite(path string, before, after []byte) {
	if bytes.Equal(before, after) {
		return
	}
	p.add(func() error {
		target, err := filepath.EvalSymlinks(path)
		if err != nil {
			return err
		}
		info, err := os.Stat(target)
		if err != nil {
			return err
		}
		return writeFile(target, after, info.Mode().Perm(), ownerOf(info))
	})
}

// closeToOthers repairs the mode of a key that a copy or a checkout has opened.
func (p *plan) closeToOthers(path string) {
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o077 != 0 {
		p.add(func() error { return os.Chmod(path, info.Mode().Perm()&0o700) })
	}
}

func (p plan) apply() error {
	for _, step := range p {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// owner is a user and a group. An id of -1 is that of the calling process.
type owner struct{ uid, gid int }

var caller = owner{-1, -1}

func ownerOf(info fs.FileInfo) owner {
	uid, gid := real.Owner(info)
	if os.Geteuid() != 0 { // only root can give a file away
		uid = caller.uid
	}
	return owner{uid, gid}
}

// writeFile replaces a file atomically. The file has its owner and its mode before it has its name, so a running
// node can read it at once, and nobody else ever can.
func writeFile(path string, data []byte, mode fs.FileMode, o owner) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	if err := errors.Join(err, f.Chown(o.uid, o.gid), f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// exists is also true for a path that cannot be looked at, and for a link to nothing.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// readKeyStore returns the certificate of a key store that may be replaced, or nil if there is no such file.
func readKeyStore(path string, trusted []byte) (*x509.Certificate, error) {
	if !exists(path) {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, unreadableKey(path, err)
	}
	certificate, err := certs.IssuedBy(text, trusted)
	if err != nil {
		return nil, unreadableKey(path, err)
	}
	return certificate, nil
}

// splitKeyStore returns the two values that a properties file has in place of a key store from Issue.
func splitKeyStore(keyStore []byte) (key, chain []byte) {
	chain = certs.EncodeCertificates(certs.ParseCertificates(keyStore)...)
	return bytes.TrimSuffix(keyStore, chain), chain
}

func unreadableKey(path string, cause error) error {
	return fmt.Errorf("%s is not replaced: %w. Nothing was changed; if you no longer need that file, move it away, and run this command again", path, cause)
}

func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}
