/**
 * `node recover` with a real file store and Raft log, when the store's registry backup is newer or older than the
 * node's log.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Command } from 'commander';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type ArchipelagoError, type Clock, DOUBT_LABEL, silentLog } from '../../src/base/index.ts';
import { type NodeConfig, parseConfig } from '../../src/daemon/config.ts';
import { openStore } from '../../src/daemon/open-store.ts';
import { addRecover } from '../../src/gateway/cli/cluster/recover.ts';
import { LevelStorage, Survivor } from '../../src/raft/index.ts';
import { recover } from '../../src/recovery/recover.ts';
import { baseSetOf } from '../../src/recovery/registry-backup/base.ts';
import { changesText } from '../../src/recovery/registry-backup/format.ts';
import { packBackup } from '../../src/recovery/registry-backup/full-backup.ts';
import { findBackups } from '../../src/recovery/registry-backup/reader.ts';
import { setOf } from '../../src/recovery/registry-backup/sets.ts';
import { readCopies } from '../../src/recovery/registry-backups.ts';
import { LATEST_LEVEL, LOG_IS_MISSING, Registry } from '../../src/registry/index.ts';
import { FLOOR_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { id, MIB, NOON, ownedDisk } from '../registry/harness.ts';
import { tokenNamed } from '../registry/tokens.ts';
import { FULL_LABELS } from '../support/labels.ts';

const clusterId = 'a'.repeat(32);
const DISK = id(1);
const clock: Clock = {
  nowMs: () => 0,
  wallMs: () => 0,
  setTimer(_delayMs, callback) {
    const timer = setImmediate(callback);
    return { cancel: () => clearImmediate(timer) };
  },
};

/** Returns a registry of `level`, whose only node runs the first version of that level. */
function diskAt(level: number) {
  const harness = ownedDisk();
  harness.startNode('a', { version: versionOf(level) });
  harness.acquire(DISK, 'a');
  if (level > 1) harness.do({ type: 'raiseLevel', level });
  return harness;
}

/** Two states of the same history. */
function history(wasRecovered: boolean) {
  const harness = diskAt(LATEST_LEVEL);
  const addUser = (name: string) =>
    harness.do({
      type: 'addUser',
      user: { account: 'demo', name, role: 'owner', keyHash: 'old', changedAtMs: 0 },
      tokenSecret: 'f'.repeat(64),
    });
  for (const name of ['changed', 'kept', 'removed']) addUser(name);
  harness.do({ type: 'label', id: DISK, labels: { dropped: 'yes', 'archipelago/account': 'old' } });
  const early = harness.reload();
  addUser('made');
  harness.do({ type: 'removeUser', account: 'demo', name: 'removed' });
  harness.do({ type: 'changeKey', account: 'demo', name: 'changed', keyHash: 'new', changedAtMs: 1 });
  harness.do({ type: 'label', id: DISK, labels: { dropped: null, 'archipelago/account': 'demo' } });
  harness.do({ type: 'revert', id: DISK, epoch: harness.release(DISK).epoch, snapshotId: id(2) });
  harness.do({ type: 'rename', id: DISK, name: 'database' });
  harness.resize(DISK, 8 * MIB, true);
  harness.create('new');
  if (wasRecovered) {
    harness.startNode('z', { version: versionOf(LATEST_LEVEL) });
    harness.do({ type: 'expireNode', node: 'a', livenessEpoch: harness.lifeOf('a'), term: 1 });
    harness.do({ type: 'removeNode', name: 'a', peerId: 'peera', controlAddresses: [], force: true });
    harness.do({ type: 'recover', incarnation: 1 });
    harness.do({ type: 'endAdoption' });
  }
  return { early, late: harness.registry };
}

async function stoppedNode() {
  const root = mkdtempSync(join(tmpdir(), 'arch-recover-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const addresses = 'listen = "/ip4/127.0.0.1/tcp/7001"\ndataListen = "/ip4/127.0.0.1/tcp/7002"';
  const config = parseConfig(
    `name = "a"\nclusterId = "${clusterId}"\n${addresses}\n[store]\nkind = "file"\ndirectory = "store"\n`,
    join(root, 'node.toml'),
  );
  mkdirSync(join(root, 'store'));
  const store = await openStore(config, false, silentLog);
  onTestFinished(() => store.close());
  const withLog = async (work: (storage: LevelStorage) => Promise<unknown>) => {
    const storage = await LevelStorage.open({
      id: 'a',
      directory: config.raftDirectory,
      bootstrap: [],
      log: silentLog,
    });
    await work(storage).finally(() => storage.close());
  };
  return { config, store, withLog };
}

it.each([
  ['a backup with a higher index', 'store', { index: 51, term: 3 }, 51],
  ['a backup of a later term than its uncommitted entries', 'store', { index: 49, term: 4 }, 49],
  ['a backup of a later incarnation, which has removed the node', 'store', { index: 20, term: 2, incarnation: 1 }, 20],
  ['its own log, if the backup is older', 'node', { index: 49, term: 3 }, 50],
])('the node starts with the volumes, sizes, labels and users of %s', async (_, newer, place, adoptedIndex) => {
  const { config, store, withLog } = await stoppedNode();
  const { early, late } = history('incarnation' in place);
  if ('incarnation' in place) await store.beginIncarnation(1);
  const [own, copied] = newer === 'store' ? [early, late] : [late, early];
  await withLog((storage) => Survivor.plant(storage, 'a', [...own.entries()], { index: 50, term: 3 }));
  await store.backups.writePart(
    { set: setOf(0, 'b'), part: 0 },
    await packBackup({ clusterId, incarnation: 0, savedAt: NOON, ...place }, copied.entries()),
  );

  expect(await recover(config, true, { clock, version: versionOf(LATEST_LEVEL) })).toMatchObject({ source: newer });
  const registry = new Registry();
  await withLog((storage) => Survivor.open(storage, registry));
  const facts = (of: Registry) => {
    const volumes = Array.from(of.volumes(), ({ name, labels, reverted, sizeBytes }) => ({
      name,
      labels: { ...labels, [DOUBT_LABEL]: undefined },
      reverted,
      sizeBytes,
    }));
    return { volumes, users: of.users(), level: of.level };
  };
  expect(registry.nodes().map(({ name }) => name)).toEqual(['a']);
  expect(facts(registry)).toEqual(facts(late));
  const doubtful = [...registry.volumes()].filter(({ labels }) => DOUBT_LABEL in labels).map(({ name }) => name);
  expect(doubtful, 'the unfinished shrink').toEqual('incarnation' in place ? [] : ['database']);
  expect(findBackups(await readCopies(store.backups), clusterId).backups[0]?.origin.index).toBe(adoptedIndex);
});

it('names a damaged backup in a dry run, by the number in the names of its parts', async () => {
  const { config, store, withLog } = await stoppedNode();
  await withLog((storage) => Survivor.plant(storage, 'a', [...history(false).late.entries()], { index: 50, term: 3 }));
  const dryRun = () => recover(config, false, { clock, version: versionOf(LATEST_LEVEL) });
  expect(await dryRun()).not.toHaveProperty('problems');
  await store.backups.writePart({ set: 0xabc, part: 0 }, Buffer.from('damaged'));
  expect((await dryRun()).problems).toEqual([expect.stringContaining('(0000000000000abc)')]);
});

async function runCommand(config: NodeConfig, flags: readonly string[], stream: 'stdout' | 'stderr') {
  const node = new Command();
  addRecover(node, { clock, exitStatus: 0 }, (_, acceptsLoss) =>
    recover(config, acceptsLoss, { clock, version: versionOf(LATEST_LEVEL) }),
  );
  const write = vi.spyOn(process[stream], 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const result = await node.parseAsync(['recover', '--config', 'node.toml', ...flags], { from: 'user' }).then(
    () => 'recovered',
    (error: ArchipelagoError) => error.code,
  );
  return { result, report: write.mock.calls.map(([text]) => text).join('') };
}

it.each([
  { run: 'a dry run', flags: [], stream: 'stderr', outcome: 'conflict' },
  { run: 'a recovery', flags: ['--i-accept-loss'], stream: 'stdout', outcome: 'recovered' },
] as const)('prints a line for a damaged backup in the report of $run', async ({ flags, stream, outcome }) => {
  const { config, store, withLog } = await stoppedNode();
  await withLog((storage) => Survivor.plant(storage, 'a', [...history(false).late.entries()], { index: 50, term: 3 }));
  await store.backups.writePart({ set: 0xabc, part: 0 }, Buffer.from('damaged'));
  const { result, report } = await runCommand(config, flags, stream);
  expect(result).toBe(outcome);
  expect(report).toMatch(/^Not used, and possibly newer than the restored state: .* \(0000000000000abc\) is damaged/m);
});

it.each(Array.from({ length: LATEST_LEVEL }, (_, index) => index + 1))(
  'a recovery from level %i raises it to the floor and no further, and reports that',
  async (from) => {
    const { config, withLog } = await stoppedNode();
    const harness = diskAt(from);
    // This member would block the raise, and the old limit of labels would keep the mark out.
    harness.startNode('b', { version: versionOf(from) });
    harness.do({ type: 'label', id: DISK, labels: FULL_LABELS });
    await withLog((storage) => Survivor.plant(storage, 'a', [...harness.registry.entries()], { index: 50, term: 3 }));
    const level = Math.max(from, FLOOR_LEVEL);
    const { upgrade } = await recover(config, false, { clock, version: versionOf(LATEST_LEVEL) });
    expect(upgrade).toEqual(from < level ? { from, level } : undefined);
    const { report } = await runCommand(config, ['--i-accept-loss'], 'stdout');
    expect(report.includes(`raises the feature level from ${from} to ${level}`)).toBe(from < level);
    const registry = new Registry();
    await withLog((storage) => Survivor.open(storage, registry));
    expect(registry.level).toBe(level);
    expect(registry.byId(DISK)?.labels).toEqual({ ...FULL_LABELS, [DOUBT_LABEL]: LOG_IS_MISSING });
  },
);

it('names a deleted backup and the tokens that it costs, also after an interrupted attempt', async () => {
  const { config, store, withLog } = await stoppedNode();
  const harness = diskAt(LATEST_LEVEL);
  harness.do({ type: 'createToken', token: tokenNamed('anna') });
  const entries = [...harness.registry.entries()];
  await withLog((storage) => Survivor.plant(storage, 'a', entries, { index: 50, term: 3 }));
  const older = { clusterId, incarnation: 0, savedAt: NOON, index: 40, term: 2 };
  const newest = { ...older, index: 50, term: 3 };
  const noChanges = gzipSync(changesText({ ...newest, base: 50, part: 1 }, []));
  await store.backups.writePart({ set: setOf(0, 'b'), part: 0 }, await packBackup(older, entries));
  await store.backups.writePart({ set: setOf(0, 'c'), part: 1 }, noChanges);
  await store.backups.writePart({ set: baseSetOf(1), part: 0 }, await packBackup(newest, entries));
  const { report } = await runCommand(config, [], 'stderr');
  expect(report).toContain('lacks its first part');
  expect(report).toContain('The recovery would revoke these tokens: anna.');
});

it('revokes the tokens in its own log if the store has no backup, because it may have missed a revocation', async () => {
  const { config, withLog } = await stoppedNode();
  const harness = diskAt(LATEST_LEVEL);
  harness.do({ type: 'createToken', token: tokenNamed('anna') });
  await withLog((storage) => Survivor.plant(storage, 'a', [...harness.registry.entries()], { index: 50, term: 3 }));
  const { tokens } = await recover(config, true, { clock, version: versionOf(LATEST_LEVEL) });
  const registry = new Registry();
  await withLog((storage) => Survivor.open(storage, registry));
  expect([tokens, registry.tokens()]).toEqual([{ kept: [], revoked: ['anna'] }, []]);
});

it('recovers a node whose record has more than its identity, such as a zone', async () => {
  const { config, withLog } = await stoppedNode();
  const harness = diskAt(LATEST_LEVEL);
  harness.do({ type: 'placeNode', name: 'a', zone: 'east', voter: true });
  await withLog((storage) => Survivor.plant(storage, 'a', [...harness.registry.entries()], { index: 50, term: 3 }));
  expect(await recover(config, true, { clock, version: versionOf(LATEST_LEVEL) })).toMatchObject({ incarnation: 1 });
});

it.each([1, LATEST_LEVEL])('revokes all invitations of level %i, which may have been used since', async (level) => {
  const { config, withLog } = await stoppedNode();
  const harness = diskAt(level);
  harness.do({ type: 'invite', invitation: { id: 'used', secretHash: 'f'.repeat(64), expiresAtMs: 1000 }, nowMs: 0 });
  await withLog((storage) => Survivor.plant(storage, 'a', [...harness.registry.entries()], { index: 50, term: 3 }));
  await recover(config, true, { clock, version: versionOf(LATEST_LEVEL) });
  const registry = new Registry();
  await withLog((storage) => Survivor.open(storage, registry));
  expect(registry.openInvitations(0)).toEqual([]);
});

it('reports its users as unconfirmed if the store has no backup, because it may have missed a removal', async () => {
  const { config, withLog } = await stoppedNode();
  await withLog((storage) => Survivor.plant(storage, 'a', [...history(false).early.entries()], { index: 50, term: 3 }));
  const { unconfirmedUsers } = await recover(config, true, { clock, version: versionOf(LATEST_LEVEL) });
  expect(unconfirmedUsers).toEqual(['changed', 'kept', 'removed'].map((name) => ({ account: 'demo', name })));
});
