package mirrorledger

// hidden stands for a value that may be a secret.
const hidden = "[hidden]"

// Redact returns the value of a ConfigRecord for a tool to print. That of a mirror's definition loses the
// values of its client settings.
func Redact(resourceName, key, value string) string {
	if _, isMirror := MirrorOf(key); !isMirror || resourceName != Resource {
		return value
	}
	def, err := ParseDefinition(value)
	if err != nil {
		return hidden
	}
	for setting := range def.Client {
		def.Client[setting] = hidden
	}
	return def.Text()
}
