/** The feature level of a new cluster, with a real daemon. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { loadOrCreateIdentity } from '../../../src/net/index.ts';
import { FLOOR_LEVEL, LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { inspect, startDaemon } from '../../../src/setup/local/daemons.ts';
import { prepareDirectory } from '../../../src/setup/local/directory.ts';
import { down } from '../../../src/setup/local/down.ts';
import { up } from '../../../src/setup/local/up.ts';
import { waitFor } from '../../support/wait.ts';

const ceph = { conf: null, user: null, mapsPool: null, blocksPool: null, namespace: null };
const SHAPE = { nodes: 1, store: 'memory', ceph, listen: null, storeDirectory: null } as const;
const environment = {
  clock: systemClock,
  command: [process.execPath, resolve(import.meta.dirname, '../../../bin/archipelago.js')],
  version: versionOf(LATEST_LEVEL),
  makeIdentity: async (path: string) => (await loadOrCreateIdentity(path)).peerId,
  note: () => undefined,
  progress: () => undefined,
};

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'arch-new-'));
});
afterEach(async () => {
  await down(directory, environment);
  rmSync(directory, { recursive: true });
});

const level = async () =>
  (await new AdminClient(join(directory, 'n1', 'admin.sock'), systemClock).request('clusterStatus')).level;
const runUp = (keepLevel: boolean) =>
  up({ ...SHAPE, directory, keepLevel, timeoutMs: null }, environment, new AbortController().signal);

it('is the newest for a node that is started without `up`', async () => {
  const [node] = inspect(directory, await prepareDirectory(directory, SHAPE, environment.makeIdentity));
  await startDaemon(node!, environment);
  // `up` only waits for the running node here: with --keep-level it raises nothing.
  expect(await runUp(true)).toMatchObject({ started: [], createdFirstVolume: true });
  await waitFor(async () => expect(await level()).toBe(LATEST_LEVEL));
});

it('is the floor after `up --keep-level`', async () => {
  await runUp(true);
  expect(await level()).toBe(FLOOR_LEVEL);
});
