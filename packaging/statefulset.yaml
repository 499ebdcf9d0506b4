# Three nodes, each a broker and a controller, without encryption or authentication, for
# Kubernetes 1.28 or later. Clients in the cluster connect to ottla.NAMESPACE.svc:9092.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ottla
spec:
  serviceName: ottla
  replicas: 3 # the voters below
  podManagementPolicy: Parallel # no pod is ready without a quorum
  # Under Parallel, a rolling update deletes a pod even while another is down, and so loses the quorum.
  # After a change, replace the pods yourself, as docs/guide/docker.md describes.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: ottla}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ottla}
    spec:
      enableServiceLinks: false # a service named kafka would add KAFKA_* variables
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: ottla}
      containers:
        - name: ottla
          image: localhost/ottla:0.15.0 # replace with the name in your registry
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: KAFKA_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: CLUSTER_ID
              value: b3R0bGEtc3RhdGVmdWwtMQ # make your own with: ottla storage random-uuid
            - name: KAFKA_PROCESS_ROLES
              value: broker,controller
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: 0@ottla-0.ottla:9093,1@ottla-1.ottla:9093,2@ottla-2.ottla:9093
            - name: KAFKA_CONTROLLER_LISTENER_NAMES
              value: CONTROLLER
            - name: KAFKA_LISTENERS
              value: PLAINTEXT://:9092,CONTROLLER://:9093
            - name: KAFKA_ADVERTISED_LISTENERS
              value: PLAINTEXT://$(POD).ottla.$(NAMESPACE).svc:9092,CONTROLLER://$(POD).ottla:9093
            - name: KAFKA_LOG_DIRS
              value: /var/lib/kafka/data/log # Kafka refuses the lost+found at a volume's root
            - name: KAFKA_DEFAULT_REPLICATION_FACTOR
              value: "3"
            - name: KAFKA_MIN_INSYNC_REPLICAS
              value: "2"
            - name: KAFKA_LOG_FLUSH_INTERVAL_MESSAGES # so that a power cut of all nodes loses no acknowledged record
              value: "1"
            - name: KAFKA_OTTLA_LOG_JOURNAL_ENABLE
              value: "true"
            - name: KAFKA_OTTLA_HTTP_LISTENER
              value: ":9095"
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: http, containerPort: 9095}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: "/insyncz?strict", port: http} # an eviction waits for the pod's replicas
            initialDelaySeconds: 35 # until the cluster's DNS no longer gives the pod's old address
            timeoutSeconds: 5
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: ottla
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes must find each other to become ready, and to catch up
  selector: {app.kubernetes.io/name: ottla}
  ports:
    - {name: kafka, port: 9092}
    - {name: controller, port: 9093}
    - {name: http, port: 9095}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ottla
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: ottla}
