package main

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"path"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// The user and the default cluster id are those of the apache/kafka image, so that its volumes and
// Compose files keep working.
const (
	imageUID       = 1000
	imageClusterID = "5L6g3nShT-eMCtK--X86sw"
)

// imageRoot is the whole file system. The data directory is writable by group 0, for platforms that
// assign an arbitrary user.
func (b *build) imageRoot() []entry {
	return append([]entry{
		{name: "usr/bin/ottla", source: b.binary(), mode: 0o755},
		{name: "usr/share/doc/ottla/copyright", source: b.licenses()},
		{name: "usr/share/doc/ottla/NOTICE", source: checkout + "/NOTICE"},
		{name: "etc/passwd", data: fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nottla:x:%d:%[1]d::/var/lib/kafka:/sbin/nologin\n", imageUID)},
		{name: "etc/group", data: fmt.Appendf(nil, "root:x:0:\nottla:x:%d:\n", imageUID)},
		{name: "etc/ssl/certs/ca-certificates.crt", data: rootCertificates()},
		{name: "etc/kafka/secrets/"},
		{name: "mnt/shared/config/"},
		{name: "tmp/", mode: 0o1777},
		{name: "var/lib/kafka/", mode: 0o775, uid: imageUID},
		{name: "var/lib/kafka/data/", mode: 0o775, uid: imageUID},
	}, scriptLinks("opt/kafka/bin/", "../../../usr/bin/ottla")...)
}

// rootCertificates are Mozilla's, for HTTPS to object stores and OAuth providers. Roots with
// constraints are left out, because PEM cannot express those.
func rootCertificates() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

func (b *build) imageConfig() *v1.ConfigFile {
	return &v1.ConfigFile{
		OS: b.os, Architecture: b.arch, Created: v1.Time{Time: b.date}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:         fmt.Sprintf("%d:%[1]d", imageUID),
			Cmd:          []string{"/usr/bin/ottla", "server"},
			Env:          []string{"PATH=/usr/bin:/opt/kafka/bin", "OTTLA_CONTAINER=true", "CLUSTER_ID=" + imageClusterID},
			WorkingDir:   "/",
			ExposedPorts: map[string]struct{}{"9092/tcp": {}},
			Volumes:      map[string]struct{}{"/var/lib/kafka/data": {}},
			Labels: map[string]string{
				"org.opencontainers.image.title":       "ottla",
				"org.opencontainers.image.description": description,
				"org.opencontainers.image.version":     b.version,
				"org.opencontainers.image.source":      "https://" + module,
				"org.opencontainers.image.licenses":    binaryLicense,
			},
		},
	}
}

// imageSpec is one of the container images.
type imageSpec struct {
	name   string
	tags   []string
	root   []entry
	config *v1.ConfigFile
}

func (b *build) writeImage(w io.Writer) error {
	return b.writeLayout(w, imageSpec{"ottla", []string{b.version}, b.imageRoot(), b.imageConfig()})
}

func (b *build) image(spec imageSpec) (v1.Image, error) {
	var root bytes.Buffer
	if err := b.writeTarGz(&root, spec.root); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(root.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if base, err = mutate.ConfigFile(base, spec.config); err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

// writeLayout writes an OCI image layout as a tar file.
func (b *build) writeLayout(w io.Writer, spec imageSpec) error {
	img, err := b.image(spec)
	if err != nil {
		return err
	}
	dir, err := layout.Write(filepath.Join(b.work, "image-"+spec.name), empty.Index)
	if err != nil {
		return err
	}
	var references []string
	for _, tag := range spec.tags {
		reference := "localhost/" + spec.name + ":" + tag
		references = append(references, reference)
		names := map[string]string{"org.opencontainers.image.ref.name": tag, "io.containerd.image.name": reference}
		if err := dir.AppendImage(img, layout.WithAnnotations(names), layout.WithPlatform(*spec.config.Platform())); err != nil {
			return err
		}
	}
	entries, err := layoutEntries(dir, img, references)
	if err != nil {
		return err
	}
	return b.writeTar(w, entries)
}

// layoutEntries lists the files of a one-layer image, and the manifest.json that docker load needs.
func layoutEntries(dir layout.Path, img v1.Image, references []string) ([]entry, error) {
	m, err := img.Manifest()
	if err != nil {
		return nil, err
	}
	digest, err := img.Digest()
	if err != nil {
		return nil, err
	}
	blob := func(h v1.Hash) string { return path.Join("blobs", h.Algorithm, h.Hex) }
	config, layer := blob(m.Config.Digest), blob(m.Layers[0].Digest)
	docker, err := json.Marshal(tarball.Manifest{{Config: config, RepoTags: references, Layers: []string{layer}}})
	entries := []entry{{name: "manifest.json", data: docker}}
	for _, name := range []string{"oci-layout", "index.json", blob(digest), config, layer} {
		entries = append(entries, entry{name: name, source: filepath.Join(string(dir), name)})
	}
	return entries, err
}
