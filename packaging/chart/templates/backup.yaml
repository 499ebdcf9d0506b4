{{- if .Values.backup.store }}
{{- $name := .Release.Name }}
{{- $store := list (print "--store=" .Values.backup.store) "--store-config=/etc/ottla/store/store.properties" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "ottla.metadata" (list . (print $name "-backup")) | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a store has one writer
  selector: {matchLabels: {ottla.io/backup: {{ quote $name }}}}
  template:
    metadata:
      labels: {ottla.io/backup: {{ quote $name }}}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: backup
          {{- include "ottla.container" . | nindent 10 }}
          command: {{ concat (list "ottla" "backup" "run" "--command-config=/etc/ottla/login/client.properties" "--metrics-listener=:9095")
            $store (.Values.backup.flags | default list) | toJson }}
          ports: [{name: http, containerPort: 9095}]
          resources: {requests: {memory: 256Mi}}
          volumeMounts: [{name: login, mountPath: /etc/ottla/login}, {name: store, mountPath: /etc/ottla/store}]
      volumes:
        - {name: login, secret: {secretName: {{ quote .Values.backup.loginSecret }}}}
        - {name: store, secret: {secretName: {{ quote .Values.backup.writerSecret }}}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "ottla.metadata" (list . (print $name "-backup-expire")) | nindent 2 }}
spec:
  schedule: "30 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          {{- include "ottla.pod" . | nindent 10 }}
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          containers:
            - name: expire
              {{- include "ottla.container" . | nindent 14 }}
              command: {{ concat (list "ottla" "backup" "expire" (print "--keep=" .Values.backup.keep)) $store | toJson }}
              volumeMounts: [{name: store, mountPath: /etc/ottla/store}]
          volumes: [{name: store, secret: {secretName: {{ quote .Values.backup.expirySecret }}}}]
{{- end }}
