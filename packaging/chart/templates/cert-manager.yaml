{{- if .Values.certManager }}
{{- $name := .Release.Name }}
{{- $names := list }}{{ $addresses := list }}
{{- range include "ottla.hosts" . | splitList " " }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end -}}
# Whoever gets a certificate for CN=ottla-node from this CA is a super user, so no other cluster or service shares the CA.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "ottla.metadata" (list . (print $name "-self-signed")) | nindent 2 }}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "ottla.metadata" (list . (print $name "-ca")) | nindent 2 }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: {name: {{ $name }}-self-signed}
  isCA: true
  commonName: Ottla CA {{ $name }}
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never} # the clients' files keep working after a renewal
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "ottla.metadata" (list . (print $name "-ca")) | nindent 2 }}
spec: {ca: {secretName: {{ $name }}-ca}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "ottla.metadata" (list . (print $name "-node")) | nindent 2 }}
spec:
  secretName: {{ include "ottla.tlsSecret" . }}
  issuerRef: {name: {{ $name }}-ca}
  commonName: ottla-node
  dnsNames: {{ toJson $names }}
  ipAddresses: {{ toJson $addresses }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, encoding: PKCS8, rotationPolicy: Always}
  additionalOutputFormats: [{type: CombinedPEM}]
{{- end }}
