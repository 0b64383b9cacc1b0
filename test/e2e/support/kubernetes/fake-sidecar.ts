/**
 * Stands in for a CSI sidecar: Debian and conda-forge have none. `node fake-sidecar.ts ROLE OPTIONS...` runs in the
 * sidecar's container, with the options, mounts and service account of kubernetes/driver.yaml. Like the real ones, the
 * provisioner and the attacher wait for Probe at their start and exit when the driver's connection ends. They elect no
 * leader.
 */
import { readFileSync, rmSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Client, connectivityState, credentials, type handleUnaryCall, Server, ServerCredentials } from '@grpc/grpc-js';
import type { PersistentVolume, PersistentVolumeClaim, PersistentVolumeSpec } from 'kubernetes-types/core/v1.d.ts';
import type { CSINode, StorageClass, VolumeAttachment } from 'kubernetes-types/storage/v1.d.ts';
import { ACCESS_MODE, type VolumeCapability } from '../../../../src/integrations/csi/messages.ts';
import { FLAG, list, message, TEXT } from '../../../../src/integrations/csi/protobuf.ts';
import { callsOf } from '../../../integrations/csi/calls.ts';

const POLL_MS = 1_000;
const STORAGE = 'apis/storage.k8s.io/v1';
const MODES: Readonly<Record<string, number>> = {
  ReadWriteOnce: ACCESS_MODE.singleNodeMultiWriter,
  ReadWriteOncePod: ACCESS_MODE.singleNodeSingleWriter,
  ReadWriteMany: ACCESS_MODE.multiNodeMultiWriter,
};

const { values: options, positionals } = parseArgs({ strict: false });
const client = new Client(`unix:${options['csi-address']}`, credentials.createInsecure(), {
  'grpc.max_reconnect_backoff_ms': POLL_MS,
});
const identity = callsOf(client, 'Identity');
const controller = callsOf(client, 'Controller');

async function api<Value>(method: string, path: string, body?: object): Promise<Value> {
  const token = readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/token', 'utf8');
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

/** Polls a collection for ever. A failure is logged, and the next round tries again. */
async function reconcile<Item>(path: string, handle: (item: Item) => Promise<void>): Promise<never> {
  for (; ; await setTimeout(POLL_MS)) {
    const { items } = await api<{ items: Item[] }>('GET', path).catch((error: unknown) => {
      console.error(error);
      return { items: [] };
    });
    for (const item of items) await handle(item).catch(console.error);
  }
}

async function waitForDriver(): Promise<string> {
  // The socket may not exist yet.
  while (!(await identity.Probe().catch(() => null))?.ready?.value) await setTimeout(POLL_MS);
  return (await identity.GetPluginInfo()).name;
}

function exitOnConnectionLoss(): void {
  client.getChannel().watchConnectivityState(connectivityState.READY, Number.POSITIVE_INFINITY, () => process.exit(1));
}

function capabilityOf(
  { volumeMode, accessModes }: Pick<PersistentVolumeSpec, 'volumeMode' | 'accessModes'>,
  fsType = '',
): VolumeCapability {
  const accessMode = { mode: MODES[accessModes![0]!]! };
  return volumeMode === 'Block'
    ? { accessMode, block: {}, mount: null }
    : { accessMode, block: null, mount: { fsType, mountFlags: [] } };
}

async function provision(driver: string, { metadata, spec }: PersistentVolumeClaim): Promise<void> {
  if (spec!.volumeName || metadata!.annotations?.['volume.kubernetes.io/storage-provisioner'] !== driver) return;
  const { parameters, reclaimPolicy } = await api<StorageClass>(
    'GET',
    `${STORAGE}/storageclasses/${spec!.storageClassName}`,
  );
  const fsType = parameters?.['csi.storage.k8s.io/fstype'];
  const [, count, unit] = /^(\d+)([MG])i$/.exec(spec!.resources!.requests!['storage']!)!;
  const name = `pvc-${metadata!.uid}`;
  const { volume } = await controller.CreateVolume({
    name,
    capacityRange: { requiredBytes: Number(count) * 2 ** (unit === 'G' ? 30 : 20), limitBytes: 0 },
    volumeCapabilities: [capabilityOf(spec!, fsType)],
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
      capacity: { storage: String(volume!.capacityBytes) },
      claimRef: { namespace: metadata!.namespace, name: metadata!.name, uid: metadata!.uid },
      nodeAffinity: { required: { nodeSelectorTerms } },
      csi: { driver, volumeHandle: volume!.volumeId, ...(spec!.volumeMode !== 'Block' && { fsType }) },
    },
  });
}

async function reclaim({ metadata, spec, status }: PersistentVolume): Promise<void> {
  if (status?.phase !== 'Released' || spec!.persistentVolumeReclaimPolicy !== 'Delete') return;
  await controller.DeleteVolume({ volumeId: spec!.csi!.volumeHandle });
  await api('DELETE', `api/v1/persistentvolumes/${metadata!.name}`);
}

async function attach(driver: string, { metadata, spec, status }: VolumeAttachment): Promise<void> {
  if (status?.attached && !metadata!.deletionTimestamp) return;
  const path = `${STORAGE}/volumeattachments/${metadata!.name}`;
  const volume = (await api<PersistentVolume>('GET', `api/v1/persistentvolumes/${spec.source.persistentVolumeName}`))
    .spec!;
  const { drivers } = (await api<CSINode>('GET', `${STORAGE}/csinodes/${spec.nodeName}`)).spec;
  const target = { volumeId: volume.csi!.volumeHandle, nodeId: drivers.find(({ name }) => name === driver)!.nodeID };
  if (metadata!.deletionTimestamp) {
    await controller.ControllerUnpublishVolume(target);
    await api('PATCH', path, { metadata: { finalizers: null } });
    return;
  }
  await api('PATCH', path, { metadata: { finalizers: ['external-attacher/csi-archipelago'] } });
  await controller.ControllerPublishVolume({ ...target, volumeCapability: capabilityOf(volume, volume.csi!.fsType) });
  await api('PATCH', `${path}/status`, { status: { attached: true } });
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

// Process 1 of a container has no default signal handlers.
process.once('SIGTERM', () => process.exit(0));
const driver = await waitForDriver();
if (positionals[0] === 'csi-node-driver-registrar') register(driver);
else {
  exitOnConnectionLoss();
  if (positionals[0] === 'csi-attacher')
    await reconcile<VolumeAttachment>(`${STORAGE}/volumeattachments`, (each) => attach(driver, each));
  else {
    void reconcile('api/v1/persistentvolumes', reclaim);
    await reconcile<PersistentVolumeClaim>('api/v1/persistentvolumeclaims', (each) => provision(driver, each));
  }
}
