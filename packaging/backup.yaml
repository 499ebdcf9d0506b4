# A backup of the cluster in statefulset.yaml, and its daily expiry. The two secrets hold AWS_REGION, AWS_ACCESS_KEY_ID
# and AWS_SECRET_ACCESS_KEY. Only the expiry's credentials may delete objects.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ottla-backup
spec:
  replicas: 1
  strategy: {type: Recreate} # a store has one writer
  selector:
    matchLabels: {app.kubernetes.io/name: ottla-backup}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ottla-backup}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: backup
          image: localhost/ottla:0.15.0 # replace with the name in your registry
          command: [ottla, backup, run, "--bootstrap-server=ottla:9092", "--store=s3://backups/prod", "--metrics-listener=:9096"]
          envFrom: [{secretRef: {name: ottla-backup-writer}}]
          ports: [{name: metrics, containerPort: 9096}]
          resources: {requests: {memory: 256Mi}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: ottla-backup-expire
spec:
  schedule: "30 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: expire
              image: localhost/ottla:0.15.0
              command: [ottla, backup, expire, "--store=s3://backups/prod", "--keep=30d"]
              envFrom: [{secretRef: {name: ottla-backup-expiry}}]
