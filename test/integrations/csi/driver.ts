/** The CSI driver in this process, a gRPC client for it, and a real one-node cluster behind it. */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Client, credentials, type status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import type { VolumeInfoView } from '../../../src/api/admin.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { VolumeCapability } from '../../../src/integrations/csi/messages.ts';
import { type DriverOptions, startDriver } from '../../../src/integrations/csi/server.ts';
import { loadOrCreateIdentity } from '../../../src/net/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { prepareDirectory } from '../../../src/setup/local/directory.ts';
import { down } from '../../../src/setup/local/down.ts';
import { up } from '../../../src/setup/local/up.ts';
import { callsOf } from './calls.ts';

export const MIB = 2 ** 20;

/** The access modes as the CSI specification numbers them. */
export const MODE = {
  writer: 1,
  reader: 2,
  multiReader: 3,
  multiSingleWriter: 4,
  multiWriter: 5,
  singleWriter: 6,
  singleNodeMultiWriter: 7,
};

export const block = (mode = MODE.writer): VolumeCapability => ({ block: {}, mount: null, accessMode: { mode } });
export const fileSystem = (mode = MODE.writer, fsType = '', mountFlags: string[] = []): VolumeCapability => ({
  block: null,
  mount: { fsType, mountFlags },
  accessMode: { mode },
});
export const range = (requiredBytes: number, limitBytes = 0) => ({ requiredBytes, limitBytes });
export const fails = (call: Promise<unknown>, code: status, details = '') =>
  expect(call).rejects.toMatchObject({ code, details: expect.stringContaining(details) });

/** `api` intercepts the driver's calls to the admin API. */
export async function serveDriver(
  api: AdminRequest,
  mode: DriverOptions['mode'] = 'both',
  options: Partial<DriverOptions> = {},
) {
  const directory = mkdtempSync(join(tmpdir(), 'arch-csi-'));
  const socket = join(directory, 'csi.sock');
  const notes: string[] = [];
  // The node counts as ready while `api` responds to `identity`.
  const client = async () => ({ request: api, checkReady: () => api('identity') }) as unknown as AdminClient;
  const stop = await startDriver({
    endpoint: `unix://${socket}`,
    mode,
    version: '1.2.3',
    clock: systemClock,
    client,
    note: (line) => notes.push(line),
    ...options,
  });
  const grpc = new Client(`unix:${socket}`, credentials.createInsecure());
  return {
    socket,
    notes,
    identity: callsOf(grpc, 'Identity'),
    controller: callsOf(grpc, 'Controller'),
    groups: callsOf(grpc, 'GroupController'),
    node: callsOf(grpc, 'Node'),
    async stop() {
      grpc.close();
      await stop();
      rmSync(directory, { recursive: true });
    },
  };
}

export type Driver = Awaited<ReturnType<typeof serveDriver>>;

/** A driver for one test, to which every volume appears replaced, as after a failback. */
export async function serveReplaced(api: AdminRequest): Promise<Driver> {
  const replaced = { successor: 'successor', replacedAt: '2027-01-01T00:00:00Z' };
  const intercept = async (operation: 'volumeInfo', input: { name: string }) => {
    const result = await api(operation, input);
    return operation === 'volumeInfo' ? { ...result, replaced } : result;
  };
  const driver = await serveDriver(intercept as AdminRequest);
  onTestFinished(driver.stop);
  return driver;
}

export interface SharedDriver extends Driver {
  clusterId: string;
  /** Calls the daemon directly. */
  api: AdminRequest;
  /** The volume or snapshot behind a CSI id. */
  info(id: string): Promise<VolumeInfoView>;
}

/** One daemon and one driver for all tests of a file. The object is filled before the first test. */
export function shareDriver(): SharedDriver {
  const shared = {} as SharedDriver;
  const command = [process.execPath, resolve(import.meta.dirname, '../../../bin/archipelago.js')];
  const makeIdentity = async (path: string) => (await loadOrCreateIdentity(path)).peerId;
  const environment = {
    clock: systemClock,
    command,
    version: versionOf(LATEST_LEVEL),
    makeIdentity,
    note: () => undefined,
    progress: () => undefined,
  };
  let directory: string;
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'arch-csi-'));
    const ceph = { conf: null, user: null, mapsPool: null, blocksPool: null, namespace: null };
    const shape = { nodes: 1, store: 'file', ceph, listen: null, storeDirectory: null } as const;
    const { clusterId } = await prepareDirectory(directory, shape, makeIdentity);
    // A lease that expires on a loaded machine would fail the requests in flight.
    appendFileSync(join(directory, 'n1', 'node.toml'), '\n[lease]\ndurationMs = 60000\nrenewMs = 500\n');
    const { cluster } = await up(
      { ...shape, directory, keepLevel: false, timeoutMs: null },
      environment,
      new AbortController().signal,
    );
    const admin = new AdminClient(cluster.nodes[0]!.adminSocket, systemClock);
    const api = admin.request;
    const info = (id: string) => api('volumeInfo', { name: `id:${id.split('-')[1]}` });
    Object.assign(shared, await serveDriver(api), { clusterId, api, info });
  });
  afterAll(async () => {
    await down(directory, environment);
    rmSync(directory, { recursive: true });
    await shared.stop();
  });
  return shared;
}
