{{- $name := .Release.Name -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes must find each other to become ready
  selector: {ottla.io/cluster: {{ quote $name }}}
  ports: [{name: clients, port: 9094}]
{{- range $id, $address := .Values.external.addresses }}
{{- $port := splitList ":" $address | last }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "ottla.metadata" (list $ (printf "%s-%d" $name $id)) | nindent 2 }}
  annotations: {{ $.Values.external.annotations | default dict | toJson }}
spec:
  type: {{ $.Values.external.type }}
  publishNotReadyAddresses: true # a broker can lead before it is in sync, and while it hands over
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}}
  ports: [{name: external, port: {{ $port }}, targetPort: 9096{{ if eq $.Values.external.type "NodePort" }}, nodePort: {{ $port }}{{ end }}}]
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
spec:
  podSelector: {matchLabels: {ottla.io/cluster: {{ quote $name }}}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9092}, {port: 9093}, {port: 9094}, {port: 9095}]
      from:
        - podSelector: {matchLabels: {ottla.io/cluster: {{ quote $name }}}}
        - podSelector: {matchLabels: {ottla.io/job: {{ quote $name }}}}
    - ports: [{port: 9094}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ append . (dict "podSelector" (dict "matchLabels" (dict "ottla.io/backup" $name))) | toJson }}
      {{- end }}
    {{- if .Values.external.addresses }}
    - ports: [{port: 9096}]
    {{- end }}
    {{- with .Values.networkPolicy.metrics }}
    - ports: [{port: 9095}]
      from: {{ toJson . }}
    {{- end }}
{{- if .Values.backup.store }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "ottla.metadata" (list . (print $name "-backup")) | nindent 2 }}
spec:
  podSelector: {matchLabels: {ottla.io/backup: {{ quote $name }}}}
  policyTypes: [Ingress]
  {{- with .Values.networkPolicy.metrics }}
  ingress: [{ports: [{port: 9095}], from: {{ toJson . }}}]
  {{- end }}
{{- end }}
{{- end }}
