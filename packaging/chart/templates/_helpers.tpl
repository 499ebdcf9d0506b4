{{/* The most pods. The Job's Role names each of them. */}}
{{- define "ottla.maxReplicas" }}64{{ end }}

{{- define "ottla.domain" }}{{ .Release.Name }}.{{ .Release.Namespace }}.svc{{ end }}

{{/* The Job of these values. Each change gives a new one. */}}
{{- define "ottla.job" }}{{ .Release.Name }}-{{ print (toJson .Values) .Chart.Version | sha256sum | trunc 8 }}{{ end }}

{{/* Two Secrets, so that a change of certManager never replaces the CA under running nodes. */}}
{{- define "ottla.tlsSecret" }}{{ .Release.Name }}-{{ .Values.certManager | ternary "managed-tls" "tls" }}{{ end }}

{{/* The names in the nodes' certificate, with spaces between them. */}}
{{- define "ottla.hosts" }}
{{- $domain := include "ottla.domain" . }}
{{- $hosts := list $domain (print "*." $domain) (print $domain ".cluster.local") (trimSuffix ".svc" $domain) .Release.Name }}
{{- range .Values.external.addresses }}{{ $hosts = regexReplaceAll ":[0-9]+$" . "" | trimAll "[]" | append $hosts }}{{ end }}
{{- uniq $hosts | join " " }}
{{- end }}

{{/* The name, namespace and labels of an object. Takes the root and the name, and optionally more labels. */}}
{{- define "ottla.metadata" -}}
{{- $root := first . -}}
name: {{ index . 1 | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{ merge (dict "app.kubernetes.io/name" "ottla" "app.kubernetes.io/instance" $root.Release.Name) (slice . 2 | first | default dict) | toJson }}
{{- end }}

{{/* What all pods have. */}}
{{- define "ottla.pod" -}}
enableServiceLinks: false # a service named kafka would add KAFKA_* variables
securityContext: {{ merge (dict "runAsNonRoot" true) (.Values.securityContext | default dict) (dict "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault")) | toJson }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
{{- range . }}
  - name: {{ quote . }}
{{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* What all containers have. */}}
{{- define "ottla.container" -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{/* The pod of a Job. Takes the root and the arguments of ottla kubernetes. */}}
{{- define "ottla.jobPod" -}}
{{- $root := first . -}}
spec:
  {{- include "ottla.pod" $root | nindent 2 }}
  restartPolicy: Never
  serviceAccountName: {{ quote $root.Release.Name }}
  terminationGracePeriodSeconds: 120 # to cancel the moves of replicas
  containers:
    - name: ottla
      {{- include "ottla.container" $root | nindent 6 }}
      command: {{ concat (list "ottla" "kubernetes") (rest .) | toJson }}
      resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}
      volumeMounts: [{name: login, mountPath: /etc/ottla}]
  volumes: [{name: login, emptyDir: {medium: Memory}}]
{{- end }}

{{/* Refuses the values that the schema cannot. */}}
{{- define "ottla.check" }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,34}[a-z0-9])?$" .Release.Name) }}
{{- fail "The release's name becomes part of host names. Use up to 36 small letters, digits and hyphens, and begin with a letter." }}
{{- end }}
{{- if and .Values.external.addresses (lt (len .Values.external.addresses) (int .Values.replicas)) }}
{{- fail (printf "external.addresses has %d addresses for %d pods. Give each pod one." (len .Values.external.addresses) (int .Values.replicas)) }}
{{- end }}
{{- if and .Values.monitoring.enabled .Values.networkPolicy.enabled (not .Values.networkPolicy.metrics) }}
{{- fail "monitoring.enabled is set, but the NetworkPolicy would lock Prometheus out. Add it to networkPolicy.metrics, for example [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]." }}
{{- end }}
{{- range $key, $_ := .Values.settings }}
{{- if regexMatch "^((node|broker)\\.id|process\\.roles|(advertised\\.)?listeners|(metadata\\.)?log\\.dirs?|controller\\.quorum\\.(voters|bootstrap\\.servers|auto\\.join\\.enable)|ottla\\.http\\.listener)$" $key }}
{{- fail (printf "The chart sets %s for each pod. Remove it from settings." $key) }}
{{- end }}
{{- end }}
{{- end }}
