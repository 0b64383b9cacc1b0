/**
 * A recovery that crashes at any step: the node does not start until the recovery is repeated, and then has all its
 * state.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type Epoch, silentLog, type VolumeId } from '../../src/base/index.ts';
import { type NodeStore, openMemoryStore, storeCall } from '../../src/blocker/index.ts';
import { startFile } from '../../src/cluster/status-records/start-file.ts';
import { statusRecordStore } from '../../src/cluster/status-records/status-record.ts';
import { StatusRecorder } from '../../src/cluster/status-records/status-recorder.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { LevelStorage, Survivor } from '../../src/raft/index.ts';
import { startIncarnation } from '../../src/recovery/new-incarnation.ts';
import { readStatusRecords } from '../../src/recovery/other-nodes.ts';
import { doubtOf, LATEST_LEVEL, LOG_IS_MISSING, Registry } from '../../src/registry/index.ts';
import { versionOf } from '../../src/registry/levels.ts';
import { RegistryHarness } from '../registry/harness.ts';

const identity = (name: string) => ({
  name,
  peerId: `peer${name}`,
  controlAddresses: [],
  dataAddresses: [],
  version: versionOf(LATEST_LEVEL),
});

async function recover(
  raftDirectory: string,
  store: NodeStore,
  dies: (storage: LevelStorage) => void = () => undefined,
): Promise<Registry> {
  const storage = await LevelStorage.open({
    id: 'n1',
    directory: raftDirectory,
    bootstrap: ['n1', 'n2'],
    log: silentLog,
  });
  try {
    const registry = new Registry();
    const survivor = await Survivor.open(storage, registry);
    const others = registry.removedNodes().length > 0 ? [] : [{ name: 'n2', peerId: 'peern2', controlAddresses: [] }];
    dies(storage);
    const statusRecords = await readStatusRecords(store, ['n1', 'n2']);
    await startIncarnation({
      config: { raftDirectory },
      self: identity('n1'),
      others,
      statusRecords,
      store,
      registry,
      survivor,
      revocations: [],
      level: LATEST_LEVEL,
    });
    return registry;
  } finally {
    await storage.close();
  }
}

/** Runs the checks that a starting node makes before it participates. */
async function admit(raftDirectory: string, store: NodeStore): Promise<void> {
  const statusRecords = new StatusRecorder({
    node: 'n1',
    record: startFile(raftDirectory),
    raft: () => ({
      durablePlace: () => ({ term: 99, votedFor: null, index: 9, indexTerm: 99 }),
      hasCommitted: () => true,
    }),
    clock: systemClock,
    log: silentLog,
    drawRun: () => '0123456789abcdef',
    onReplaced: (error) => {
      throw error;
    },
  });
  await statusRecords.use(statusRecordStore(store, 'n1'));
  await statusRecords.end();
}

const fails = () => Promise.reject(new Error('the process dies here'));

it.each<[string, (store: NodeStore, storage: LevelStorage) => void]>([
  ['before the store has the new incarnation', (store) => Object.assign(store, { beginIncarnation: fails })],
  [
    'before its own log has the single-member configuration',
    (_store, storage) => Object.assign(storage, { write: fails }),
  ],
  ['before the store has its status record', (store) => Object.assign(store, { writeStatusRecord: fails })],
])('%s', async (_when, die) => {
  const root = mkdtempSync(join(tmpdir(), 'recovery-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const raftDirectory = join(root, 'raft');
  const store = openMemoryStore();
  const dying = Object.create(store) as NodeStore;
  await expect(recover(raftDirectory, dying, (storage) => die(dying, storage))).rejects.toThrow(
    'the process dies here',
  );
  await expect(admit(raftDirectory, store)).rejects.toMatchObject({
    code: 'corrupt',
    message: 'the recovery of node n1 was interrupted',
  });
  const registry = await recover(raftDirectory, store);
  expect(registry.nodes().map(({ name }) => name)).toEqual(['n1']);
  expect(registry.level).toBe(LATEST_LEVEL);
  await admit(raftDirectory, store);
});

it('seals a log that the registry lacks, but not for the owners of the new incarnation', async () => {
  const root = mkdtempSync(join(tmpdir(), 'recovery-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const store = openMemoryStore();
  const takeOver = async (epoch: number) => (await store.takeOver(7 as VolumeId, epoch as Epoch, false)).store;
  const paused = await takeOver(5);
  await paused.writeHeader(new Uint8Array(8));
  await recover(join(root, 'raft'), store);
  expect(await paused.isUnsealed()).toBe(false);
  expect(await (await takeOver(2 ** 32 + 1)).isUnsealed()).toBe(true);
});

// A record of level 3 has no log end.
it.each([3, LATEST_LEVEL])('marks a missing log or a pending shrink in a state of level %i', async (level) => {
  const root = mkdtempSync(join(tmpdir(), 'recovery-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const raftDirectory = join(root, 'raft');
  const [harness, store] = [new RegistryHarness(), openMemoryStore()];
  harness.do({ type: 'raiseLevel', level });
  harness.startNode('n1');
  harness.create('unused');
  for (const name of ['lost', 'intact', 'shrunk']) {
    const { id, epoch } = harness.acquire(harness.create(name).id, 'n1').record;
    if (level >= 4) harness.do({ type: 'noteLog', id, epoch, end: { segment: 1, length: 100 } });
    harness.do({ type: 'release', id, epoch });
    if (name !== 'intact') harness.resize(id, 512, true);
    if (name !== 'lost') await (await store.takeOver(id, epoch, true)).store.writeHeader(new Uint8Array(8));
  }
  harness.acquire(harness.create('one-owner').id, 'n1');
  const refused = harness.acquire(harness.create('refused').id, 'n1').record;
  harness.release(refused.id);
  // On RADOS, a refused open leaves an empty log in the place of the missing one.
  await store.takeOver(refused.id, harness.acquire(refused.id, 'n1').record.epoch, true);
  const journaled = harness.acquire(harness.create('journal-only').id, 'n1').record;
  const log = (await store.takeOver(journaled.id, journaled.epoch, true)).store;
  await storeCall((waiter) => log.appendJournal(0, 0, new Uint8Array(8), waiter));
  const storage = await LevelStorage.open({ id: 'n1', directory: raftDirectory, bootstrap: [], log: silentLog });
  await Survivor.plant(storage, 'n1', [...harness.registry.entries()], { index: 100, term: 1 }).finally(() =>
    storage.close(),
  );
  const registry = await recover(raftDirectory, store);
  const marks = Object.fromEntries(Array.from(registry.volumes(), (record) => [record.name, doubtOf(record)]));
  expect(marks).toEqual({
    unused: null,
    lost: LOG_IS_MISSING,
    'one-owner': LOG_IS_MISSING,
    refused: LOG_IS_MISSING,
    'journal-only': null,
    intact: null,
    shrunk: expect.stringContaining('shrink to 512 bytes'),
  });
});

it('does not make the node the only voter while the store still admits the other nodes', async () => {
  const root = mkdtempSync(join(tmpdir(), 'recovery-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const store = Object.assign(openMemoryStore(), { beginIncarnation: fails });
  const write = vi.fn(fails);
  await expect(recover(join(root, 'raft'), store, (storage) => Object.assign(storage, { write }))).rejects.toThrow(
    'dies here',
  );
  expect(write).not.toHaveBeenCalled();
});
