{{- include "ottla.check" . }}
{{- $name := .Release.Name }}
{{- $selector := dict "matchLabels" (dict "ottla.io/cluster" $name) | toJson }}
{{- $restart := kindIs "string" .Values.restart | ternary .Values.restart (toJson .Values.restart) }}{{/* toString would spell a large number differently once Helm has stored it */}}
{{- $settings := dict }}
{{- range $key, $value := .Values.settings }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := kindIs "string" $value | ternary $value (toJson $value) | set $settings $key }}{{ end }}
{{- end -}}
# Nothing in this chart is random or looked up, so each rendering is the same. The Job makes the cluster's id and keys.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
  annotations:
    ottla.io/job: {{ include "ottla.job" . }} # for scripts, since a failed upgrade leaves its Job behind
    # What the Job brings about. It also owns spec.replicas, because it must empty a broker before that one goes.
    ottla.io/goal: {{ dict "job" (include "ottla.job" .) "replicas" (int .Values.replicas) "ignoreTopics" (.Values.ignoreTopics | default "")
      "tlsSecret" (include "ottla.tlsSecret" .) "certManager" (.Values.certManager | default false) "hosts" (include "ottla.hosts" . | splitList " ") | toJson | quote }}
spec:
  serviceName: {{ quote $name }}
  podManagementPolicy: Parallel # no pod is ready without a quorum
  updateStrategy: {type: OnDelete} # the Job replaces the pods
  selector: {{ $selector }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ottla
        app.kubernetes.io/instance: {{ quote $name }}
        ottla.io/cluster: {{ quote $name }}
        {{- if not .Values.shareHosts }}
        ottla.io/apart: {{ quote $name }} # the running pods repel only this label, so that a change to shareHosts can place a pod
        {{- end }}
      annotations: {{ merge (dict "kubectl.kubernetes.io/default-container" "ottla" "ottla.io/restart" $restart
        "ottla.io/settings" (toJson $settings)) (.Values.annotations | default dict) | toJson }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 300
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- if not .Values.shareHosts }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {ottla.io/apart: {{ quote $name }}}}}
      {{- end }}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ $selector }}}
      initContainers:
        - name: configure # writes the settings of ottla init, for this pod
          {{- include "ottla.container" . | nindent 10 }}
          command: [ottla, kubernetes, configure, {{ quote $name }}, "--external={{ join "," .Values.external.addresses }}"]
          env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_INDEX, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - {name: POD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: POD_SETTINGS, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['ottla.io/settings']"}}}
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: config, mountPath: /mnt/shared/config}]
      containers:
        - name: ottla
          {{- include "ottla.container" . | nindent 10 }}
          env:
            - {name: CLUSTER_ID, valueFrom: {secretKeyRef: {name: {{ $name }}-identity, key: cluster-id}}}
            - {name: OTTLA_COMMAND_CONFIG, value: /mnt/shared/config/admin.properties}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports: [{name: clients, containerPort: 9094}, {name: http, containerPort: 9095}]
          startupProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 300}
          # A new pod has a new address, and DNS servers give out the old one for 30 s. Until then no drain may take the next pod.
          readinessProbe: {httpGet: {path: "/insyncz?strict", port: http}, initialDelaySeconds: 35, timeoutSeconds: 5, periodSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError # the Job prints it
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /mnt/shared/config, readOnly: true}
            - {name: tls, mountPath: /etc/ottla, readOnly: true}
      volumes:
        - {name: config, emptyDir: {medium: Memory}}
        - name: tls
          secret:
            secretName: {{ include "ottla.tlsSecret" . }}
            defaultMode: 288 # 0440
            items: [{key: tls-combined.pem, path: node.pem}, {key: ca.crt, path: ca.pem}]
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ quote .Values.storage.size }}}}
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "ottla.metadata" (list . $name) | nindent 2 }}
spec: {maxUnavailable: 1, selector: {{ $selector }}}
