{{- $name := .Release.Name }}
{{- $job := include "ottla.job" . }}
{{- $pods := list }}{{ $claims := list }}
{{- range include "ottla.maxReplicas" . | int | until }}
{{- $pods = printf "%s-%d" $name . | append $pods }}
{{- $claims = printf "data-%s-%d" $name . | append $claims }}
{{- end -}}
# An ordinary Job, and no hook: each change of the values gives a new one, which no client's timeout ends.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "ottla.metadata" (list . $job (dict "ottla.io/job" $name)) | nindent 2 }}
spec:
  backoffLimit: 1000
  podFailurePolicy:
    rules: [{action: FailJob, onExitCodes: {operator: In, values: [3]}}] # the StatefulSet has other values
  template:
    metadata:
      labels: {ottla.io/job: {{ quote $name }}}
    {{- include "ottla.jobPod" (list . "apply" $name $job) | nindent 4 }}
{{- if not .Values.certManager }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "ottla.metadata" (list . (print $name "-renew")) | nindent 2 }}
spec:
  schedule: "@weekly"
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {ottla.io/renewal: {{ quote $name }}}
        {{- include "ottla.jobPod" (list . "renew" $name) | nindent 8 }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]} # RBAC cannot limit this verb by name
  - {apiGroups: [""], resources: [secrets], verbs: [get, patch], resourceNames: [{{ $name }}-identity, {{ include "ottla.tlsSecret" . }}]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ quote $name }}]}
  - {apiGroups: [apps], resources: [statefulsets/scale], verbs: [patch], resourceNames: [{{ quote $name }}]}
  - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, patch], resourceNames: {{ toJson $claims }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }}}
subjects: [{kind: ServiceAccount, name: {{ quote $name }}, namespace: {{ quote .Release.Namespace }}}]
