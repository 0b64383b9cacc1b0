/**
 * A Kubernetes cluster of test hosts: conda-forge's API server, controller manager, scheduler and kubelet, on Debian's
 * etcd, containerd and runc. It has no kube-proxy and no DNS.
 */
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { findProgram, KUBERNETES_PACKAGES } from '../../../support/tools.ts';
import type { Host, HostOptions } from '../host.ts';
import type { Hosts } from '../hosts.ts';
import { sleep } from '../wait.ts';
import {
  API_ADDRESS,
  CONFIG,
  controlPlaneFiles,
  type Files,
  KUBECONFIG,
  KUBELET_DIRECTORY,
  NODE_NAME_FILE,
  workerFiles,
} from './configuration.ts';
import { buildImages, IMAGES_MOUNT, imagesDirectory, importImages, STAND_INS } from './images.ts';

export { KUBELET_SYSCTLS } from './configuration.ts';

const CHARTS = resolve(import.meta.dirname, '../../../../charts');
const POLL_MS = 1_000;
const RUNTIME_PACKAGES = 'containerd runc containernetworking-plugins';

/** Kubernetes retries with backoffs of up to two minutes. */
export const CONVERGE_TIMEOUT_MS = 5 * 60_000;

/** Resolves once `expectation` no longer throws. */
export async function converge<Value>(expectation: () => Promise<Value>): Promise<Value> {
  const deadline = performance.now() + CONVERGE_TIMEOUT_MS;
  for (; ; await sleep(POLL_MS)) {
    try {
      return await expectation();
    } catch (error) {
      if (performance.now() >= deadline) throw error;
    }
  }
}

/**
 * Adds the host with the control plane, and resolves when it is a ready Node. It has `kubectl`, this checkout's charts
 * in /opt/charts, and `helm` if this machine has it.
 */
export async function addKubernetesHost(
  hosts: Hosts,
  options: HostOptions,
  kubeletDirectory = KUBELET_DIRECTORY,
): Promise<Host> {
  const host = await bootHost(hosts, { ...options, nspawn: [...helmMounts(), ...(options.nspawn ?? [])] });
  await install(
    host,
    controlPlaneFiles(host.address, kubeletDirectory),
    `${RUNTIME_PACKAGES} etcd-server busybox-static`,
  );
  const token = randomUUID();
  await host.run(`
    ln -s /opt/kubernetes/bin/kubectl /usr/local/bin
    cd ${CONFIG}
    openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out certificate -subj /CN=kubernetes -addext subjectAltName=IP:${API_ADDRESS}
    echo ${token},admin,admin,system:masters >tokens
    kubectl config set-cluster test --server=https://${API_ADDRESS} --certificate-authority=${CONFIG}/certificate --embed-certs
    kubectl config set-credentials admin --token=${token}
    kubectl config set-context test --cluster=test --user=admin
    kubectl config use-context test
    systemctl enable --now etcd kube-apiserver`);
  await buildImages(imagesDirectory(hosts), host.path('/usr/bin/busybox'));
  await importImages(STAND_INS, [host]);
  await converge(() => host.run('kubectl get --raw /readyz'));
  await host.run('systemctl enable --now kube-controller-manager kube-scheduler');
  await startKubelet(host, host, await host.run('hostname'));
  await converge(() => host.run('kubectl get serviceaccount default'));
  return host;
}

/** Adds a host with only kubelet and containerd, and resolves when it is a ready Node. Calls may overlap. */
export async function addKubernetesWorker(hosts: Hosts, controlPlane: Host, options: HostOptions = {}): Promise<Host> {
  const host = await bootHost(hosts, options);
  const credentials = { [KUBECONFIG]: readFileSync(controlPlane.path(KUBECONFIG), 'utf8') };
  await install(host, { ...workerFiles(host.address, controlPlane.address), ...credentials }, RUNTIME_PACKAGES);
  await host.run('systemctl enable --now link');
  await importImages(STAND_INS, [host]);
  await startKubelet(controlPlane, host, await host.run('hostname'));
  return host;
}

/** Registers the host as the Node `name`, and resolves when that is ready. The name survives a reboot. */
export async function startKubelet(controlPlane: Host, host: Host, name: string): Promise<void> {
  await host.run(`echo NODE_NAME=${name} >${NODE_NAME_FILE}; systemctl enable --now kubelet`);
  await converge(() => controlPlane.run(`kubectl wait --for=condition=Ready --timeout=10s node/${name}`));
}

function bootHost(hosts: Hosts, options: HostOptions): Promise<Host> {
  const nspawn = [
    `--bind-ro=${KUBERNETES_PACKAGES}:/opt/kubernetes`,
    `--bind-ro=${imagesDirectory(hosts)}:${IMAGES_MOUNT}`,
    // The host's root is an overlay, and cannot hold those of containers.
    `--bind=${hosts.directory(`containerd-${randomUUID()}`)}:/var/lib/containerd`,
    '--system-call-filter=@keyring bpf',
    '--capability=CAP_NET_ADMIN',
    ...(options.nspawn ?? []),
  ];
  return hosts.add({ ...options, nspawn, cgroups: 'all' });
}

function helmMounts(): string[] {
  const helm = findProgram('helm');
  mkdirSync(CHARTS, { recursive: true });
  return [`--bind-ro=${CHARTS}:/opt/charts`, ...(helm === undefined ? [] : [`--bind-ro=${helm}:/usr/local/bin/helm`])];
}

/** Resolves when containerd runs. */
async function install(host: Host, files: Files, packages: string): Promise<void> {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(host.path(path)), { recursive: true });
    writeFileSync(host.path(path), text);
  }
  await host.run(`
    apt-get update
    apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold ${packages}
    systemctl start --no-block kubernetes-host`);
  await converge(() => host.run('systemctl is-active kubernetes-host'));
  await host.run('systemctl enable --now containerd');
}
