package serve

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/logging"
)

// containerVariable is true in Ottla's images, where the server itself follows the
// conventions of the apache/kafka image's start script.
const containerVariable = "OTTLA_CONTAINER"

// The paths of the apache/kafka image.
const (
	mountedProperties = "mnt/shared/config/server.properties"
	secretsDir        = "etc/kafka/secrets"
	containerData     = "var/lib/kafka/data"
)

// imageClusterID is the id with which the apache/kafka image formats if CLUSTER_ID is unset or empty.
const imageClusterID = "5L6g3nShT-eMCtK--X86sw"

// unsetIfEmpty are the variables for which the images' scripts take an empty value as none. Templates
// leave such values. Any other empty variable is a setting with an empty value.
var unsetIfEmpty = regexp.MustCompile(`^KAFKA_(LISTENERS|(CFG_)?ADVERTISED_LISTENERS|LOG_DIRS|SSL_(KEY|TRUST)STORE_FILENAME|SSL_(KEY|KEYSTORE|TRUSTSTORE)_CREDENTIALS)=$`)

func countsAsUnset(variable string) bool { return unsetIfEmpty.MatchString(variable) }

// initScriptsDir has the scripts that Bitnami's image runs before its first start.
const initScriptsDir = "docker-entrypoint-initdb.d"

// initScripts lists the files of initScriptsDir, without the hidden ones of a Kubernetes volume.
func initScripts(root string) (paths []string) {
	entries, _ := os.ReadDir(filepath.Join(root, initScriptsDir)) // few containers have it
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") {
			paths = append(paths, filepath.Join(root, initScriptsDir, e.Name()))
		}
	}
	return paths
}

// container applies the image's conventions to settings.
type container struct {
	*settings
	root  string
	given map[string]config.Entry // by the user
}

// adaptToContainer completes the settings of a server whose image is at root.
func (s *settings) adaptToContainer(root string) error {
	if mounted := filepath.Join(root, mountedProperties); s.path == "" && !missing(mounted) {
		text, err := os.ReadFile(mounted)
		if err != nil {
			return fmt.Errorf("read the configuration: %w", err)
		}
		if len(bytes.TrimSpace(text)) > 0 || len(s.more) > 0 { // without any setting, the image has its defaults
			s.path, s.text = mounted, text
		}
	}
	if file, exists := (&bitnami{root: root}).mounted("server.properties"); exists && s.path == "" {
		return fmt.Errorf("%s is mounted but would not be read: give it as the argument of ottla server", file)
	}
	c := container{s, root, map[string]config.Entry{}}
	var file []config.Entry
	if !s.builtIn() {
		file, _ = config.ParseProperties(s.path, s.text) // config.Load reports the problems
	}
	for _, e := range slices.Concat(file, s.more) {
		c.given[e.Key] = e
	}
	if e := c.given["zookeeper.connect"]; e.Value != "" && c.given["process.roles"].Value == "" {
		return fmt.Errorf("%s: Ottla cannot run in ZooKeeper mode; remove the setting and set KAFKA_PROCESS_ROLES, "+
			"or ask Testcontainers for KRaft", e.Where())
	}
	if _, given := c.given["log.dirs"]; !given {
		c.setDefault("log.dir", c.logDir())
	}
	s.ignoredScripts = initScripts(root)
	c.setListeners()
	c.setLogLevels()
	return c.readSecrets()
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return os.IsNotExist(err)
}

func (c container) setDefault(key, value string) {
	if _, given := c.given[key]; !given {
		c.given[key] = config.Entry{Key: key, Value: value, File: "the image's defaults"}
		c.more = append(c.more, c.given[key])
	}
}

// logDir is the image's volume, unless one is mounted where Kafka's image writes by default.
func (c container) logDir() string {
	candidates := []string{containerData, "tmp/kafka-logs", "tmp/kraft-combined-logs"}
	for _, dir := range candidates {
		if !missing(filepath.Join(c.root, dir, "meta.properties")) {
			return filepath.Join(c.root, dir)
		}
	}
	for _, dir := range candidates[1:] {
		if !missing(filepath.Join(c.root, dir)) {
			return filepath.Join(c.root, dir)
		}
	}
	return filepath.Join(c.root, containerData)
}

var listenerHost = regexp.MustCompile(`://[^,]*:`)

// setListeners binds the advertised ports on all interfaces, where published ports arrive.
func (c container) setListeners() {
	if c.builtIn() {
		c.setDefault("ottla.console.listener", "") // nobody can reach a container's loopback
	}
	if _, given := c.given["listeners"]; given {
		return
	}
	if c.builtIn() {
		c.setDefault("advertised.listeners", "PLAINTEXT://localhost:9092")
	}
	listeners := listenerHost.ReplaceAllString(c.given["advertised.listeners"].Value, "://:")
	if c.builtIn() && !strings.Contains(listeners, "CONTROLLER:") {
		listeners += ",CONTROLLER://localhost:9093"
	}
	if listeners != "" {
		c.setDefault("listeners", listeners)
	}
}

// setLogLevels translates the log4j variables. A logger or level that Ottla lacks is only a warning.
func (c container) setLogLevels() {
	items := strings.Split(os.Getenv("KAFKA_LOG4J_LOGGERS"), ",")
	if level := os.Getenv("KAFKA_LOG4J_ROOT_LOGLEVEL"); level != "" {
		items = append(items, logging.Root+"="+level)
	}
	_, overridden := c.given["ottla.log.levels"]
	var levels []string
	for _, item := range items {
		if _, err := logging.ParseLevels(append(levels, item)); err == nil && !overridden {
			levels = append(levels, item)
		} else if strings.TrimSpace(item) != "" {
			c.ignoredLevels = append(c.ignoredLevels, item)
		}
	}
	if len(levels) > 0 {
		c.setDefault("ottla.log.levels", strings.Join(levels, ","))
	}
}

// secretFiles maps the variables that name a file in secretsDir to the settings they stand for.
var secretFiles = map[string]string{
	"ssl.keystore.filename":      "ssl.keystore.location",
	"ssl.keystore.credentials":   "ssl.keystore.password",
	"ssl.key.credentials":        "ssl.key.password",
	"ssl.truststore.filename":    "ssl.truststore.location",
	"ssl.truststore.credentials": "ssl.truststore.password",
}

// readSecrets replaces the variables of secretFiles by their settings.
func (c container) readSecrets() error {
	var overriding []config.Entry
	for i, e := range c.more {
		key, ok := secretFiles[e.Key]
		if !ok {
			continue
		}
		value := filepath.Join(c.root, secretsDir, e.Value)
		if strings.HasSuffix(key, ".password") {
			data, err := config.ReadReferencedFile(value)
			switch {
			case err != nil && !c.mayUseTLS():
				continue // the server warns of the variable as an unknown setting
			case err != nil: // it has the file's name, which may be a password given by mistake
				return fmt.Errorf("%s must name a readable file in /%s", e.Where(), secretsDir)
			}
			value = strings.TrimRight(string(data), "\r\n")
		}
		c.more[i].Key, c.more[i].Value = key, value
		if c.scriptExports(key) {
			overriding = append(overriding, c.more[i])
		}
	}
	for _, secret := range overriding {
		c.more = slices.DeleteFunc(c.more, func(e config.Entry) bool {
			return e.Key == secret.Key && e.File != secret.File && e.File != "--override"
		})
	}
	return nil
}

func (c container) mayUseTLS() bool {
	return slices.ContainsFunc([]string{"listeners", "advertised.listeners", "listener.security.protocol.map"}, func(key string) bool {
		return strings.Contains(config.Upper(c.given[key].Value), config.SSL)
	})
}

// scriptExports reports whether the images' scripts derive a setting of secretFiles. Their value then
// replaces that of the setting's own variable.
func (c container) scriptExports(key string) bool {
	clientAuth := c.given["ssl.client.auth"].Value
	isUsed := !strings.HasPrefix(key, "ssl.truststore.") || clientAuth == "required" || clientAuth == "requested"
	return isUsed && strings.Contains(c.given["advertised.listeners"].Value, "SSL://")
}
