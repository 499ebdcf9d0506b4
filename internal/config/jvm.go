package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// jvmVariables are the environment variables whose options reach Kafka's JVM. Later ones win.
var jvmVariables = []string{
	"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_GC_LOG_OPTS",
	"KAFKA_JMX_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS", "EXTRA_ARGS", "_JAVA_OPTIONS",
}

// SystemProperty returns the value of -Dname=value in KAFKA_OPTS, or in another variable from which
// Kafka's JVM would take it.
func SystemProperty(name string) (value string, ok bool) {
	for _, variable := range jvmVariables {
		options := strings.Fields(os.Getenv(variable))
		if strings.Contains(variable, "JAVA_") { // the JVM knows quotes, and Kafka's scripts do not
			options = splitQuoted(os.Getenv(variable))
		}
		for _, option := range options {
			if v, found := strings.CutPrefix(option, "-D"+name+"="); found {
				value, ok = v, true
			}
		}
	}
	return value, ok
}

// splitQuoted splits options at the blanks outside quotes, and removes the quotes.
func splitQuoted(text string) (options []string) {
	var option []rune
	var quote rune // the open one
	for _, r := range text {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		case quote == 0 && r <= ' ':
			options, option = append(options, string(option)), nil
		default:
			option = append(option, r)
		}
	}
	return append(options, string(option))
}

// tlsRestrictions are the system properties that narrow what Java's TLS accepts, with what to do
// instead.
var tlsRestrictions = []struct{ property, advice string }{
	{"jdk.tls.server.cipherSuites", "use ssl.cipher.suites instead"},
	{"jdk.tls.client.cipherSuites", "use ssl.cipher.suites instead"},
	{"jdk.tls.namedGroups", "remove it if Go's defaults are acceptable"},
	{"jdk.tls.server.SignatureSchemes", "remove it if Go's defaults are acceptable"},
	{"jdk.tls.client.SignatureSchemes", "remove it if Go's defaults are acceptable"},
}

// checkJVMOptions refuses options with which Kafka would reject TLS peers that Ottla accepts.
func (n *Node) checkJVMOptions() (problems []error) {
	if !slices.ContainsFunc(n.ListenerNames(), func(name string) bool { return strings.HasSuffix(n.SecurityProtocol(name), SSL) }) {
		return nil
	}
	if v, _ := SystemProperty("com.sun.net.ssl.checkRevocation"); strings.EqualFold(v, "true") {
		problems = append(problems, fmt.Errorf("the JVM option -Dcom.sun.net.ssl.checkRevocation=%s is set, but Ottla checks neither CRLs nor OCSP "+
			"and would admit revoked certificates: deny their principals with ACLs or replace the CA, then remove the option", v))
	}
	for _, r := range tlsRestrictions {
		if v, _ := SystemProperty(r.property); v != "" {
			problems = append(problems, fmt.Errorf("the JVM option -D%s restricts TLS, and Ottla cannot apply it: %s", r.property, r.advice))
		}
	}
	// Java ignores this file if it cannot read it. A second = replaces the defaults.
	path, _ := SystemProperty("java.security.properties")
	text, _ := ReadReferencedFile(strings.TrimPrefix(strings.TrimPrefix(path, "="), "file:"))
	entries, _ := ParseProperties(path, text)
	for _, e := range entries {
		if strings.HasSuffix(e.Key, ".disabledAlgorithms") && e.Key != "jdk.jar.disabledAlgorithms" && Trim(e.Value) != "" {
			problems = append(problems, fmt.Errorf("%s: %s restricts TLS, and Ottla cannot apply it: use ssl.enabled.protocols and "+
				"ssl.cipher.suites instead, then remove the JVM option -Djava.security.properties", e.Where(), e.Key))
		}
	}
	return problems
}
