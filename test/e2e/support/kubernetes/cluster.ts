/**
 * A Kubernetes cluster of one test host: conda-forge's API server, controller manager, scheduler and kubelet, on
 * Debian's etcd, containerd and runc.
 */
import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { vi } from 'vitest';
import { KUBERNETES_PACKAGES } from '../../../support/tools.ts';
import type { Host, HostOptions } from '../host.ts';
import type { Hosts } from '../hosts.ts';
import { buildImages, SANDBOX_IMAGE } from './images.ts';

/**
 * The first service address is also the address of the pods' bridge, so pods reach the API server without kube-proxy
 * and firewall rules.
 */
const API_ADDRESS = '10.96.0.1';
const CONFIG = '/etc/kubernetes';
const KUBECONFIG = '/root/.kube/config';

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
ip link add pods address 02:00:00:00:01:01 up type bridge
ip address add ${API_ADDRESS}/16 dev pods
`;

const CONTAINERD = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${SANDBOX_IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
`;

const NETWORK = {
  cniVersion: '0.4.0',
  name: 'pods',
  type: 'bridge',
  bridge: 'pods',
  ipam: { type: 'host-local', subnet: '10.96.0.0/16', rangeStart: '10.96.1.1' },
};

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
  crashLoopBackOff: { maxContainerRestartPeriod: '5s' },
  featureGates: { KubeletCrashLoopBackOffMax: true },
};

const COMPONENTS = {
  'kube-apiserver': [
    '--etcd-servers=http://127.0.0.1:2379',
    `--bind-address=${API_ADDRESS} --advertise-address=${API_ADDRESS} --secure-port=443 --service-cluster-ip-range=10.96.0.0/24`,
    `--tls-cert-file=${CONFIG}/certificate --tls-private-key-file=${CONFIG}/key --token-auth-file=${CONFIG}/tokens --authorization-mode=RBAC`,
    `--service-account-key-file=${CONFIG}/key --service-account-signing-key-file=${CONFIG}/key --service-account-issuer=https://${API_ADDRESS}`,
    // The watch cache needs a newer etcd than Debian 12 has.
    '--allow-privileged --watch-cache=false',
  ],
  'kube-controller-manager': [
    `--kubeconfig=${KUBECONFIG} --leader-elect=false --secure-port=0`,
    `--root-ca-file=${CONFIG}/certificate --service-account-private-key-file=${CONFIG}/key`,
  ],
  'kube-scheduler': [`--kubeconfig=${KUBECONFIG} --leader-elect=false --secure-port=0`],
  kubelet: [`--kubeconfig=${KUBECONFIG} --config=${CONFIG}/kubelet.json --node-ip=${API_ADDRESS}`],
};

/** Kubernetes retries with backoffs of up to two minutes. */
export const CONVERGE_TIMEOUT_MS = 5 * 60_000;

/** Resolves once `expectation` no longer throws. */
export function converge<Value>(expectation: () => Promise<Value>): Promise<Value> {
  return vi.waitFor(expectation, { timeout: CONVERGE_TIMEOUT_MS, interval: 1_000 });
}

/** Resolves when the host is a ready Kubernetes node, and `kubectl` works on it. */
export async function addKubernetesHost(
  hosts: Hosts,
  options: HostOptions,
  kubeletDirectory = '/var/lib/kubelet',
): Promise<Host> {
  const images = hosts.directory('images');
  const nspawn = [
    `--bind-ro=${KUBERNETES_PACKAGES}:/opt/kubernetes`,
    `--bind-ro=${images}:/opt/images`,
    // The host's root is an overlay, and cannot hold those of containers.
    `--bind=${hosts.directory('containerd')}:/var/lib/containerd`,
    '--system-call-filter=@keyring bpf',
    '--capability=CAP_NET_ADMIN',
  ];
  const host = await hosts.add({ ...options, nspawn, cgroups: 'all' });
  for (const [path, text] of Object.entries(configurationFiles(kubeletDirectory))) {
    mkdirSync(dirname(host.path(path)), { recursive: true });
    writeFileSync(host.path(path), text);
  }
  const token = randomUUID();
  await host.run(`
    apt-get update
    apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold containerd runc containernetworking-plugins etcd-server busybox-static
    ln -s /opt/kubernetes/bin/kubectl /usr/local/bin
    cd ${CONFIG}
    openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out certificate -subj /CN=kubernetes -addext subjectAltName=IP:${API_ADDRESS}
    echo ${token},admin,admin,system:masters >tokens
    kubectl config set-cluster test --server=https://${API_ADDRESS} --certificate-authority=${CONFIG}/certificate
    kubectl config set-credentials admin --token=${token}
    kubectl config set-context test --cluster=test --user=admin
    kubectl config use-context test
    systemctl start --no-block kubernetes-host`);
  await converge(() => host.run('systemctl is-active kubernetes-host'));
  await host.run('systemctl enable --now etcd containerd kube-apiserver');
  await buildImages(images, host.path('/usr/bin/busybox'));
  await host.run('ctr --namespace k8s.io images import /opt/images/images.tar');
  await converge(() => host.run('kubectl get --raw /readyz'));
  await host.run('systemctl enable --now kube-controller-manager kube-scheduler kubelet');
  await converge(() =>
    host.run('kubectl wait --for=condition=Ready --timeout=0 node/$(hostname); kubectl get serviceaccount default'),
  );
  return host;
}

function configurationFiles(kubeletDirectory: string): Record<string, string> {
  const kubelet = [...COMPONENTS.kubelet, `--root-dir=${kubeletDirectory}`];
  const units = Object.entries({ ...COMPONENTS, kubelet }).map(([name, options]) => [
    `/etc/systemd/system/${name}.service`,
    '[Unit]\nRequires=kubernetes-host.service\nAfter=kubernetes-host.service etcd.service containerd.service\n' +
      `[Service]\nExecStart=/opt/kubernetes/bin/${name} ${options.join(' ')}\nRestart=always\nRestartSec=3\n` +
      '[Install]\nWantedBy=multi-user.target\n',
  ]);
  return {
    ...Object.fromEntries(units),
    '/etc/systemd/system/kubernetes-host.service': `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -e ${CONFIG}/prepare\n`,
    '/etc/containerd/config.toml': CONTAINERD,
    '/etc/cni/net.d/pods.conf': JSON.stringify(NETWORK),
    [`${CONFIG}/prepare`]: PREPARE,
    [`${CONFIG}/kubelet.json`]: JSON.stringify(KUBELET),
  };
}
