# docs/reference/helm-chart.md explains these values.

image:
  # An image that was built from debian/Dockerfile. Required, unless this chart is from a release that has set it.
  repository: ""
  # Defaults to the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Required: the Node names of 1, 3 or 5 hosts that stay. The first creates the cluster.
voters: []

# Required: either `ceph.monitors` and `ceph.secret`, or one key of `directory`.
store:
  ceph:
    monitors: []
    user: archipelago
    # A Secret in the release's namespace, and its entry with the user's key.
    secret: ""
    secretKey: userKey
    mapsPool: maps
    blocksPool: blocks
    # The RADOS namespace. Each cluster needs its own.
    namespace: kubernetes
    # Further lines for [global] in ceph.conf.
    config: {}
  directory:
    # A ReadWriteMany claim of another driver, such as NFS.
    claimName: ""
    # A directory that every host has mounted from one server.
    hostPath: ""
  # Encrypts the store of a new cluster. If the key is lost, all data is lost.
  encryption:
    # An existing Secret in the release's namespace, and its entry with the key.
    secret: ""
    secretKey: key

# Each host keeps its member's identity and Raft log here. `helm uninstall` does not delete it.
stateDirectory: /var/lib/archipelago
kubeletDirectory: /var/lib/kubelet
# The uid and gid of the nodes, which must own a shared directory.
user: 61007
# The SELinux type of the unprivileged containers that use host directories or the driver's socket. "" sets none.
seLinuxType: spc_t
# Stops the nodes for a recovery.
paused: false

# A read cache for Ceph on each host's local SSD.
diskCache:
  hostPath: ""
  size: ""

# What the voters need to write and read backups.
backups:
  # A ReadWriteMany claim of another driver, for /mnt/backups.
  claimName: ""
  # A Secret with environment variables for a bucket, such as AWS_ACCESS_KEY_ID.
  credentialsSecret: ""
  # A Secret with key files, for /etc/archipelago/backup-keys.
  keySecret: ""

# Further keys of node.toml, for all nodes.
config: {}

# The other hosts whose pods use volumes.
workers:
  nodeSelector:
    kubernetes.io/os: linux
  # How many of them restart their nodes at once in an upgrade.
  maxUnavailable: 10%

devices:
  # `nbd` needs that kernel module, and Linux 5.14. `fuse` is slower, and its devices fail if their pod is deleted.
  driver: nbd
  # The image tag of the device helpers. By default an upgrade keeps the one that they have.
  imageTag: ""

controller:
  # Those of the voters' hosts. Nodes and plugins tolerate every taint.
  tolerations:
    - { key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule }

# All are ports of the hosts.
ports:
  control: 7001 # and the next one
  admin: 7003
  admission: 7004
  health: 7005
  objects: 7006
  files: 7007

storageClass:
  enabled: true
  name: archipelago
  default: false
  reclaimPolicy: Delete
  mountOptions: [discard]
  parameters:
    csi.storage.k8s.io/fstype: ext4

snapshots:
  # With `auto`, only if Kubernetes has the snapshot CRDs.
  enabled: auto
  className: archipelago
  deletionPolicy: Delete
  # Needs the group snapshot CRDs.
  groups: false

# S3 and Swift on the voters' hosts. Needs `tlsSecret` or `insecure`.
objects:
  enabled: false
  filesPage: false
  tlsSecret: ""
  insecure: false

# The admin API with its dashboard and metrics, on each host's address. Needs `tlsSecret` or `insecure`.
dashboard:
  enabled: false
  tlsSecret: ""
  insecure: false

# Needs `dashboard.enabled`. It is omitted if Kubernetes lacks the CRD.
serviceMonitor:
  enabled: false
  # A Secret whose entry `token` has a reader's token.
  tokenSecret: archipelago-metrics
  interval: 15s
  labels: {}
  tlsConfig: {}

admission:
  # A Secret with `ca.crt`, `tls.crt` and `tls.key` for the name archipelago-admission. By default the chart creates it.
  tlsSecret: ""

# Requests only: a memory limit can deadlock the writeback of a volume.
resources:
  voter: { cpu: 250m, memory: 768Mi }
  worker: { cpu: 100m, memory: 512Mi }
  devices: { cpu: 50m, memory: 128Mi }
  driver: { cpu: 20m, memory: 128Mi }
  members: { cpu: 10m, memory: 96Mi }
  sidecar: { cpu: 10m, memory: 32Mi }

sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.1.0
  attacher: registry.k8s.io/sig-storage/csi-attacher:v4.10.0
  resizer: registry.k8s.io/sig-storage/csi-resizer:v2.1.0
  snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.4.0
  health: registry.k8s.io/sig-storage/livenessprobe:v2.17.0
  registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
