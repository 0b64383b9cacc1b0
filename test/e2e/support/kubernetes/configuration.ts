/** The files and systemd units of Kubernetes on a test host. */
import { SANDBOX_IMAGE } from './images.ts';

/** Paths and their contents. */
export type Files = Readonly<Record<string, string>>;

/**
 * The first service address. The control plane's host has it, so pods reach the API server without kube-proxy and
 * firewall rules. No other Service works.
 */
export const API_ADDRESS = '10.96.0.1';
export const CONFIG = '/etc/kubernetes';
export const KUBECONFIG = '/root/.kube/config';
export const KUBELET_DIRECTORY = '/var/lib/kubelet';
/** Sets NODE_NAME for kubelet. Without it the Node has the host's name. */
export const NODE_NAME_FILE = `${CONFIG}/node-name`;

const UNITS = '/etc/systemd/system';
const MAX_HOSTS = 16;

/**
 * kubelet sets these for the whole kernel unless they have its values. The host's /proc/sys is read-only, and kubelet
 * finds plain files in their place.
 */
export const KUBELET_SYSCTLS = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
};

/** Runs at each boot. The host's cgroup namespace confines the writable hierarchies to its own cgroups. */
const PREPARE = `
mkdir -p /run/sysctls
${Object.entries(KUBELET_SYSCTLS)
  .map(
    ([name, value], index) =>
      `echo ${value} >/run/sysctls/${index}; mount --bind /run/sysctls/${index} /proc/sys/${name}`,
  )
  .join('\n')}
for hierarchy in $(findmnt --list --noheadings --types cgroup --output TARGET); do mount -o remount,bind,rw "$hierarchy"; done
# systemd ignores controllers that were read-only at its start, and would leave a new scope's process in its container's cgroups.
systemctl daemon-reexec
# These settings belong to the host's own network namespace.
mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,rw /proc/sys/net
ln -sf null /dev/kmsg
mkdir -p /lib/modules
`;

const CONTAINERD = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${SANDBOX_IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
stats_collect_period = 120
cni.bin_dir = "/usr/lib/cni"
`;

const KUBELET = {
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
  authorization: { mode: 'AlwaysAllow' },
  // The memory, disk and kernel are this machine's, and not for kubelet to manage.
  cgroupsPerQOS: false,
  enforceNodeAllocatable: [],
  evictionHard: { 'memory.available': '1Mi' },
  failSwapOn: false,
  imageGCHighThresholdPercent: 100,
  makeIPTablesUtilChains: false,
  oomScoreAdj: 0,
  nodeLeaseDurationSeconds: 20,
  crashLoopBackOff: { maxContainerRestartPeriod: '5s' },
  featureGates: { KubeletCrashLoopBackOffMax: true },
};

const CONTROL_PLANE = {
  'kube-apiserver': [
    '--etcd-servers=http://127.0.0.1:2379',
    `--bind-address=${API_ADDRESS} --advertise-address=${API_ADDRESS} --secure-port=443 --service-cluster-ip-range=10.96.0.0/24`,
    `--tls-cert-file=${CONFIG}/certificate --tls-private-key-file=${CONFIG}/key --token-auth-file=${CONFIG}/tokens --authorization-mode=RBAC`,
    `--service-account-key-file=${CONFIG}/key --service-account-signing-key-file=${CONFIG}/key --service-account-issuer=https://${API_ADDRESS}`,
    // The watch cache needs a newer etcd than Debian 12 has.
    '--allow-privileged --watch-cache=false',
    '--kubelet-preferred-address-types=InternalIP',
    // Otherwise the workers' watches delay its exit by a minute.
    '--shutdown-send-retry-after',
  ],
  'kube-controller-manager': [
    `--kubeconfig=${KUBECONFIG} --leader-elect=false --secure-port=0`,
    `--root-ca-file=${CONFIG}/certificate --service-account-private-key-file=${CONFIG}/key`,
    '--node-monitor-period=2s --node-monitor-grace-period=25s --node-eviction-rate=10',
  ],
  'kube-scheduler': [`--kubeconfig=${KUBECONFIG} --leader-elect=false --secure-port=0`],
};

/** Like a network manager, this ends the host's connectivity after all units that are ordered after the network. */
const LINK_UNIT = `[Unit]
DefaultDependencies=no
Wants=network.target network-online.target
Before=network.target network-online.target shutdown.target
Conflicts=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip link set eth0 up
ExecStop=ip link set eth0 down
[Install]
WantedBy=multi-user.target
`;

export function controlPlaneFiles(address: string, kubeletDirectory: string): Files {
  const units = Object.entries(CONTROL_PLANE).map(([name, options]) => [
    `${UNITS}/${name}.service`,
    componentUnit(name, options),
  ]);
  return {
    ...nodeFiles(address, kubeletDirectory, `ip address add ${API_ADDRESS}/32 dev lo`),
    ...Object.fromEntries(units),
    // A test host's own disk loses no unsynced data.
    '/etc/default/etcd': 'ETCD_UNSAFE_NO_FSYNC=true\n',
  };
}

export function workerFiles(address: string, controlPlaneAddress: string): Files {
  return {
    ...nodeFiles(address, KUBELET_DIRECTORY, `ip route add ${API_ADDRESS} via ${controlPlaneAddress}`),
    [`${UNITS}/link.service`]: LINK_UNIT,
  };
}

/** The pods of the host 10.0.0.N are in 10.96.N.0/24. `reachApi` is a command that makes `API_ADDRESS` reachable. */
function nodeFiles(address: string, kubeletDirectory: string, reachApi: string): Files {
  const number = address.split('.').at(-1);
  const routes = `for n in $(seq ${MAX_HOSTS}); do [ $n = ${number} ] || ip route add 10.96.$n.0/24 via 10.0.0.$n; done`;
  // Without a fixed address, the bridge's would change as pods come and go.
  const bridge = 'ip link add pods address 02:00:00:00:01:01 up type bridge';
  const network = {
    cniVersion: '0.4.0',
    name: 'pods',
    type: 'bridge',
    bridge: 'pods',
    isDefaultGateway: true,
    ipam: { type: 'host-local', subnet: `10.96.${number}.0/24` },
  };
  return {
    [`${UNITS}/kubernetes-host.service`]: `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -e ${CONFIG}/prepare\n`,
    [`${UNITS}/kubelet.service`]: componentUnit('kubelet', [
      `--kubeconfig=${KUBECONFIG} --config=${CONFIG}/kubelet.json --root-dir=${kubeletDirectory}`,
      `--node-ip=${address} --hostname-override=\${NODE_NAME} --housekeeping-interval=60s`,
    ]),
    // Containers outlive all units at shutdown. systemd then sends them SIGTERM, and SIGKILL after this time.
    '/etc/systemd/system.conf.d/shutdown.conf': '[Manager]\nDefaultTimeoutStopSec=10\n',
    '/etc/containerd/config.toml': CONTAINERD,
    '/etc/cni/net.d/pods.conf': JSON.stringify(network),
    [`${CONFIG}/prepare`]: [PREPARE, bridge, routes, reachApi].join('\n'),
    [`${CONFIG}/kubelet.json`]: JSON.stringify(KUBELET),
  };
}

function componentUnit(name: string, options: readonly string[]): string {
  return `[Unit]
Requires=kubernetes-host.service
After=kubernetes-host.service network-online.target etcd.service containerd.service
StartLimitIntervalSec=0
[Service]
EnvironmentFile=-${NODE_NAME_FILE}
ExecStart=/opt/kubernetes/bin/${name} ${options.join(' ')}
Restart=always
RestartSec=3
[Install]
WantedBy=multi-user.target
`;
}
