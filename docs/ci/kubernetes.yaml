# A campaign in eight pods that share a volume; a pod that takes the place of a lost one goes on where
# that was. What was found is no failure of a pod. When the Job is over:
#   ordeal merge /results/part-*/campaigns/nightly --into /results/merged
apiVersion: batch/v1
kind: Job
metadata:
  name: ordeal
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: ordeal
          # One with `ordeal` and a shell, as in docs/install.md: that of the binary alone has none.
          image: ordeal-debian
          command: ["sh", "-c"]
          args:
            - >-
              ordeal campaign /campaign/nightly.toml --budget 1h
              --results "/results/part-$JOB_COMPLETION_INDEX" || test $? -le 3
          env:
            # As many as `completions`: a pod is not told.
            - name: JOB_COMPLETIONS
              value: "8"
          securityContext:
            privileged: true
          volumeMounts:
            - name: campaign
              mountPath: /campaign
            - name: results
              mountPath: /results
      volumes:
        - name: campaign
          configMap:
            name: ordeal-campaign
        - name: results
          persistentVolumeClaim:
            claimName: ordeal-results
