/**
 * Stands in for a CSI sidecar: Debian and conda-forge have none. `node fake-sidecar.ts ROLE OPTIONS...` runs in the
 * sidecar's container, with the options, mounts and service account of its manifest. Like the real ones, the
 * provisioner and the attacher wait for Probe at their start, retry each failure for ever with a growing delay and with
 * the resources of that moment, and notice the end of the driver's connection only at their next call. One of each role
 * holds a Lease, and the others wait.
 */
import { randomUUID } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client, connectivityState, credentials, type handleUnaryCall, Server, ServerCredentials } from '@grpc/grpc-js';
import type { Lease } from 'kubernetes-types/coordination/v1.d.ts';
import type { PersistentVolume, PersistentVolumeClaim, PersistentVolumeSpec } from 'kubernetes-types/core/v1.d.ts';
import type { ObjectMeta } from 'kubernetes-types/meta/v1.d.ts';
import type { CSINode, StorageClass, VolumeAttachment } from 'kubernetes-types/storage/v1.d.ts';
import { ACCESS_MODE, LIST_PUBLISHED_NODES, type VolumeCapability } from '../../../../src/integrations/csi/messages.ts';
import { FLAG, list, message, TEXT } from '../../../../src/integrations/csi/protobuf.ts';
import { callsOf } from '../../../integrations/csi/calls.ts';

const POLL_MS = 1_000;
const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 5 * 60_000;
/** The real attacher's default is a minute. */
const COMPARE_MS = 15_000;
const LEASE_MS = 15_000;
const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount';
const NODE_ID = 'csi.alpha.kubernetes.io/node-id';
const STORAGE = 'apis/storage.k8s.io/v1';
const MODES: Readonly<Record<string, number>> = {
  ReadWriteOnce: ACCESS_MODE.singleNodeMultiWriter,
  ReadWriteOncePod: ACCESS_MODE.singleNodeSingleWriter,
  ReadOnlyMany: ACCESS_MODE.multiNodeReaderOnly,
  ReadWriteMany: ACCESS_MODE.multiNodeMultiWriter,
};

const { values: options, positionals } = parseArgs({ strict: false });
const client = new Client(`unix:${options['csi-address']}`, credentials.createInsecure(), {
  'grpc.max_reconnect_backoff_ms': POLL_MS,
});
const identity = callsOf(client, 'Identity');
const unlisted = new Set<string>();

async function api<Value>(method: string, path: string, body?: object): Promise<Value> {
  const token = readFileSync(`${ACCOUNT}/token`, 'utf8');
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
  };
  const response = await fetch(`https://${process.env['KUBERNETES_SERVICE_HOST']}/${path}`, {
    method,
    headers,
    body: body ? JSON.stringify(body) : null,
  });
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
  return (await response.json()) as Value;
}

/** Polls a collection for ever. Each item has its own backoff and runs by itself, as in the real work queues. */
async function reconcile<Item extends { metadata?: ObjectMeta }>(
  path: string,
  handle: (item: Item) => Promise<void>,
): Promise<never> {
  const busy = new Set<string>();
  const delaysMs = new Map<string, number>();
  const attempt = async (key: string, item: Item) => {
    busy.add(key);
    try {
      await handle(item);
      delaysMs.delete(key);
    } catch (error) {
      const delayMs = delaysMs.get(key) ?? FIRST_RETRY_MS;
      console.error(`${item.metadata!.name}: retrying in ${delayMs} ms: ${error}`);
      delaysMs.set(key, Math.min(2 * delayMs, MAX_RETRY_MS));
      await setTimeout(delayMs);
    }
    busy.delete(key);
  };
  for (; ; await setTimeout(POLL_MS)) {
    // The list may predate the result of an attempt that ends while it is fetched.
    const skipped = new Set(busy);
    const { items } = await api<{ items: Item[] }>('GET', path).catch((error: unknown) => {
      console.error(error);
      return { items: [] };
    });
    for (const item of items) if (!skipped.has(item.metadata!.uid!)) void attempt(item.metadata!.uid!, item);
  }
}

/** Resolves when this process holds the Lease, and exits when another has taken it. */
async function lead(name: string): Promise<void> {
  const leases = `apis/coordination.k8s.io/v1/namespaces/${readFileSync(`${ACCOUNT}/namespace`, 'utf8')}/leases`;
  const holderIdentity = randomUUID();
  const acquire = async () => {
    const spec = { holderIdentity, renewTime: new Date().toISOString().replace('Z', '000Z') };
    const lease = await api<Lease>('GET', `${leases}/${name}`).catch(() =>
      api<Lease>('POST', leases, { metadata: { name }, spec }),
    );
    const isFresh = Date.now() - Date.parse(lease.spec!.renewTime!) < LEASE_MS;
    if (lease.spec!.holderIdentity !== holderIdentity && isFresh) return false;
    await api('PUT', `${leases}/${name}`, { ...lease, spec });
    return true;
  };
  while (!(await acquire().catch(() => false))) await setTimeout(LEASE_MS / 5);
  setInterval(() => void acquire().then((isHeld) => isHeld || process.exit(1), console.error), LEASE_MS / 5);
}

/** The socket may not exist. */
const isReady = async () => (await identity.Probe().catch(() => null))?.ready?.value === true;

async function waitForDriver(): Promise<string> {
  while (!(await isReady())) await setTimeout(POLL_MS);
  return (await identity.GetPluginInfo()).name;
}

function controller() {
  if (client.getChannel().getConnectivityState(false) !== connectivityState.READY) process.exit(1);
  return callsOf(client, 'Controller');
}

function serveHealth(): void {
  const port = Number(String(options['http-endpoint']).slice(1));
  createServer(async (_, response) => response.writeHead((await isReady()) ? 200 : 500).end()).listen(port);
}

function capabilityOf(
  { volumeMode, accessModes }: Pick<PersistentVolumeSpec, 'volumeMode' | 'accessModes'>,
  fsType = '',
  mountFlags: string[] = [],
): VolumeCapability {
  const accessMode = { mode: MODES[accessModes![0]!]! };
  return volumeMode === 'Block'
    ? { accessMode, block: {}, mount: null }
    : { accessMode, block: null, mount: { fsType, mountFlags } };
}

async function provision(driver: string, { metadata, spec }: PersistentVolumeClaim): Promise<void> {
  if (spec!.volumeName || metadata!.annotations?.['volume.kubernetes.io/storage-provisioner'] !== driver) return;
  const { parameters, reclaimPolicy, mountOptions } = await api<StorageClass>(
    'GET',
    `${STORAGE}/storageclasses/${spec!.storageClassName}`,
  );
  const fsType = parameters?.['csi.storage.k8s.io/fstype'];
  const [, count, unit] = /^(\d+)([MG])i$/.exec(spec!.resources!.requests!['storage']!)!;
  const name = `pvc-${metadata!.uid}`;
  const { volume } = await controller().CreateVolume({
    name,
    capacityRange: { requiredBytes: Number(count) * 2 ** (unit === 'G' ? 30 : 20), limitBytes: 0 },
    volumeCapabilities: [capabilityOf(spec!, fsType, mountOptions)],
    parameters: {
      'csi.storage.k8s.io/pvc/namespace': metadata!.namespace!,
      'csi.storage.k8s.io/pvc/name': metadata!.name!,
    },
  });
  const nodeSelectorTerms = volume!.accessibleTopology.map(({ segments }) => ({
    matchExpressions: Object.entries(segments).map(([key, value]) => ({ key, operator: 'In', values: [value] })),
  }));
  await api('POST', 'api/v1/persistentvolumes', {
    metadata: { name, annotations: { 'pv.kubernetes.io/provisioned-by': driver } },
    spec: {
      accessModes: spec!.accessModes,
      volumeMode: spec!.volumeMode,
      storageClassName: spec!.storageClassName,
      persistentVolumeReclaimPolicy: reclaimPolicy,
      mountOptions,
      capacity: { storage: String(volume!.capacityBytes) },
      claimRef: { namespace: metadata!.namespace, name: metadata!.name, uid: metadata!.uid },
      nodeAffinity: { required: { nodeSelectorTerms } },
      csi: { driver, volumeHandle: volume!.volumeId, ...(spec!.volumeMode !== 'Block' && { fsType }) },
    },
  });
}

async function reclaim({ metadata, spec, status }: PersistentVolume): Promise<void> {
  if (status?.phase !== 'Released' || spec!.persistentVolumeReclaimPolicy !== 'Delete') return;
  await controller().DeleteVolume({ volumeId: spec!.csi!.volumeHandle });
  await api('DELETE', `api/v1/persistentvolumes/${metadata!.name}`);
}

async function attach(driver: string, { metadata, spec, status }: VolumeAttachment): Promise<void> {
  if (status?.attached && !metadata!.deletionTimestamp && !unlisted.has(metadata!.uid!)) return;
  const path = `${STORAGE}/volumeattachments/${metadata!.name}`;
  const volume = (await api<PersistentVolume>('GET', `api/v1/persistentvolumes/${spec.source.persistentVolumeName}`))
    .spec!;
  // The Node may have been deleted.
  const { drivers } = (await api<CSINode>('GET', `${STORAGE}/csinodes/${spec.nodeName}`).catch(() => null))?.spec ?? {};
  const nodeId = drivers?.find(({ name }) => name === driver)?.nodeID ?? metadata!.annotations?.[NODE_ID];
  if (nodeId === undefined) throw new Error(`the driver is not registered on ${spec.nodeName}`);
  const target = { volumeId: volume.csi!.volumeHandle, nodeId };
  if (metadata!.deletionTimestamp) {
    await controller().ControllerUnpublishVolume(target);
    await api('PATCH', path, { metadata: { finalizers: null } });
    return;
  }
  await api('PATCH', path, {
    metadata: { finalizers: ['external-attacher/csi-archipelago'], annotations: { [NODE_ID]: nodeId } },
  });
  await controller().ControllerPublishVolume({ ...target, volumeCapability: capabilityOf(volume, volume.csi!.fsType) });
  await api('PATCH', `${path}/status`, { status: { attached: true } });
  unlisted.delete(metadata!.uid!);
}

/** Marks the attachments that the driver no longer lists, so that they are published again. */
async function compareAttachments(): Promise<void> {
  const { items } = await api<{ items: VolumeAttachment[] }>('GET', `${STORAGE}/volumeattachments`);
  const { entries } = await controller().ListVolumes({});
  for (const { metadata, spec, status } of items) {
    if (!status?.attached || metadata!.deletionTimestamp) continue;
    const { csi } = (await api<PersistentVolume>('GET', `api/v1/persistentvolumes/${spec.source.persistentVolumeName}`))
      .spec!;
    const published = entries.find(({ volume }) => volume!.volumeId === csi!.volumeHandle)?.status?.publishedNodeIds;
    if (!published?.includes(metadata!.annotations![NODE_ID]!)) unlisted.add(metadata!.uid!);
  }
}

/** Serves kubelet's plugin registration protocol. */
function register(name: string): void {
  const info = message('PluginInfo', {
    type: [1, TEXT],
    name: [2, TEXT],
    endpoint: [3, TEXT],
    supportedVersions: [4, list(TEXT)],
  });
  const status = message('RegistrationStatus', { registered: [1, FLAG], error: [2, TEXT] });
  const server = new Server();
  const serve = (method: string, handler: handleUnaryCall<ReturnType<typeof status.decode>, object>) =>
    server.register(`/pluginregistration.Registration/${method}`, handler, info.encode, status.decode, 'unary');
  serve('GetInfo', (_, respond) =>
    respond(null, {
      type: 'CSIPlugin',
      name,
      endpoint: options['kubelet-registration-path'],
      supportedVersions: ['1.0.0'],
    }),
  );
  serve('NotifyRegistrationStatus', ({ request }, respond) => {
    if (request.registered) return respond(null, {});
    console.error(request.error);
    process.exit(1);
  });
  const socket = `/registration/${name}-reg.sock`;
  rmSync(socket, { force: true });
  process.once('exit', () => rmSync(socket, { force: true }));
  server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), (error) => {
    if (error !== null) throw error;
  });
}

if (options['version']) process.exit(0);
// Process 1 of a container has no default signal handlers.
process.once('SIGTERM', () => process.exit(0));
const driver = await waitForDriver();
if (positionals[0] === 'csi-node-driver-registrar') register(driver);
else if (positionals[0] === 'livenessprobe') serveHealth();
else if (positionals[0] === 'csi-attacher') {
  await lead('attacher');
  void reconcile<VolumeAttachment>(`${STORAGE}/volumeattachments`, (each) => attach(driver, each));
  const { capabilities } = await controller().ControllerGetCapabilities();
  if (capabilities.some(({ rpc }) => rpc?.type === LIST_PUBLISHED_NODES))
    for (; ; await setTimeout(COMPARE_MS)) await compareAttachments().catch(console.error);
} else {
  await lead('provisioner');
  void reconcile('api/v1/persistentvolumes', reclaim);
  await reconcile<PersistentVolumeClaim>('api/v1/persistentvolumeclaims', (each) => provision(driver, each));
}
