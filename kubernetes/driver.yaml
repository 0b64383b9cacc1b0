# The CSI driver. The controller and the node plugin both run the host's archipelago installation, and use its node in
# /srv/archipelago-data. Devices and mounts therefore belong to the host, and outlive these pods.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.archipelago
spec:
  attachRequired: true
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
---
apiVersion: v1
kind: Namespace
metadata:
  name: archipelago
  labels:
    # The driver's pods are privileged, and enter the host's namespaces.
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: controller
  namespace: archipelago
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: archipelago-controller
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [list, watch, create, update, patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, volumeattributesclasses]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments]
    verbs: [get, list, watch, patch]
  - apiGroups: [storage.k8s.io]
    resources: [volumeattachments/status]
    verbs: [patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots, volumesnapshotclasses]
    verbs: [get, list, watch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents/status]
    verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: archipelago-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: archipelago-controller
subjects:
  - kind: ServiceAccount
    name: controller
    namespace: archipelago
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: controller
  namespace: archipelago
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: controller
  namespace: archipelago
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: controller
subjects:
  - kind: ServiceAccount
    name: controller
    namespace: archipelago
---
# The controller serves the whole cluster. The sidecars of two pods on different hosts elect leaders. When a host's node
# has been down for 20 seconds, its driver exits, and the liveness probes stop the sidecars, which would otherwise keep
# their leases until their next call. The startup probes then let them wait for the node without further restarts.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: controller
  namespace: archipelago
spec:
  replicas: 2
  # On one or two hosts, the anti-affinity leaves a rolling update no host for its new pod.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: archipelago-controller
  template:
    metadata:
      labels:
        app: archipelago-controller
    spec:
      serviceAccountName: controller
      priorityClassName: system-cluster-critical
      nodeSelector:
        archipelago: node
      hostPID: true
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: archipelago-controller
      containers:
        - name: driver
          image: busybox:1.37
          command: [nsenter, --target=1, --mount, --net, --, /usr/bin/env, --chdir=/srv, archipelago, csi]
          args: [--mode=controller, --endpoint=unix://$(KUBELET_DIRECTORY)/plugins/csi.archipelago/controller/csi.sock]
          env:
            - name: KUBELET_DIRECTORY
              value: /var/lib/kubelet
          securityContext:
            privileged: true
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.1.0
          args: [
              --csi-address=/csi/csi.sock,
              --leader-election,
              --extra-create-metadata,
              --default-fstype=ext4,
              --timeout=60s,
              # Before Kubernetes 1.34, a claim with a VolumeAttributesClass then waits instead of getting no limits.
              --feature-gates=VolumeAttributesClass=true,
            ]
          startupProbe: &startup
            httpGet: { path: /healthz, port: 9808 }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 1000000
          livenessProbe: &liveness
            httpGet: { path: /healthz, port: 9808 }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 5
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.10.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=60s]
          startupProbe: *startup
          livenessProbe: *liveness
          volumeMounts:
            - name: socket
              mountPath: /csi
        # The resizer detects whether Kubernetes has VolumeAttributesClasses.
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.1.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=60s]
          startupProbe: *startup
          livenessProbe: *liveness
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.4.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --extra-create-metadata, --timeout=60s]
          startupProbe: *startup
          livenessProbe: *liveness
          volumeMounts:
            - name: socket
              mountPath: /csi
        - name: health
          image: registry.k8s.io/sig-storage/livenessprobe:v2.17.0
          args: [--csi-address=/csi/csi.sock, "--http-endpoint=:9808", --probe-timeout=5s]
          volumeMounts:
            - name: socket
              mountPath: /csi
      volumes:
        - name: socket
          hostPath:
            path: /var/lib/kubelet/plugins/csi.archipelago/controller
            type: DirectoryOrCreate
---
# The node plugin: maps and mounts volumes for the pods of each host.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node
  namespace: archipelago
spec:
  selector:
    matchLabels:
      app: archipelago-node
  template:
    metadata:
      labels:
        app: archipelago-node
    spec:
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      nodeSelector:
        archipelago: node
      hostPID: true
      tolerations:
        - operator: Exists
      containers:
        - name: driver
          image: busybox:1.37
          command: [nsenter, --target=1, --mount, --net, --, /usr/bin/env, --chdir=/srv, archipelago, csi]
          args: [--mode=node, --endpoint=unix://$(KUBELET_DIRECTORY)/plugins/csi.archipelago/csi.sock]
          env:
            - name: KUBELET_DIRECTORY
              value: /var/lib/kubelet
          securityContext:
            privileged: true
        - name: registrar
          image: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=$(KUBELET_DIRECTORY)/plugins/csi.archipelago/csi.sock
          env:
            - name: KUBELET_DIRECTORY
              value: /var/lib/kubelet
          volumeMounts:
            - name: socket
              mountPath: /csi
            - name: registration
              mountPath: /registration
      volumes:
        - name: socket
          hostPath:
            path: /var/lib/kubelet/plugins/csi.archipelago
            type: DirectoryOrCreate
        - name: registration
          hostPath:
            path: /var/lib/kubelet/plugins_registry
            type: Directory
