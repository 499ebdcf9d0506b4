{{- if .Values.monitoring.enabled }}
{{- $name := .Release.Name }}
{{- $monitored := dict $name "ottla.io/cluster" }}
{{- if .Values.backup.store }}{{ $_ := set $monitored (print $name "-backup") "ottla.io/backup" }}{{ end }}
{{- range $monitor, $label := $monitored }}
---
# The operator names the scrape job after the PodMonitor, so each cluster has its own, as the alerts expect.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "ottla.metadata" (list $ $monitor $.Values.monitoring.labels) | nindent 2 }}
spec:
  selector: {matchLabels: {{ dict $label $name | toJson }}}
  podMetricsEndpoints:
    - port: http
      relabelings: [{sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}] # a pod's address changes at each restart
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "ottla.metadata" (list . $name .Values.monitoring.labels) | nindent 2 }}
spec: {{ .Files.Get "alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
