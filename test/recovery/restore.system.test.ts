/** `cluster restore` with a real file store, real backups and a real Raft log, but no daemon. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Clock, type ErrorCode, silentLog } from '../../src/base/index.ts';
import type { NodeStore } from '../../src/blocker/index.ts';
import { startFile } from '../../src/cluster/status-records/start-file.ts';
import { type StatusRecord, statusRecordStore } from '../../src/cluster/status-records/status-record.ts';
import { type NodeConfig, parseConfig } from '../../src/daemon/config.ts';
import { lockDirectory } from '../../src/daemon/lock.ts';
import { openStore } from '../../src/daemon/open-store.ts';
import { loadOrCreateIdentity } from '../../src/net/index.ts';
import { LevelStorage, Survivor } from '../../src/raft/index.ts';
import { baseSetOf } from '../../src/recovery/registry-backup/base.ts';
import { type BackupOrigin, changesText } from '../../src/recovery/registry-backup/format.ts';
import { packBackup } from '../../src/recovery/registry-backup/full-backup.ts';
import { findBackups } from '../../src/recovery/registry-backup/reader.ts';
import { setOf } from '../../src/recovery/registry-backup/sets.ts';
import { readCopies, removeSets } from '../../src/recovery/registry-backups.ts';
import { restore } from '../../src/recovery/restore.ts';
import { type Command, type CommandValues, propose, Registry, type StoredEntry } from '../../src/registry/index.ts';
import { FLOOR_LEVEL, LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';
import { arrival, forgetting, removal } from '../registry/nodes/workers.ts';
import { tokenNamed } from '../registry/tokens.ts';

const CLUSTER_ID = 'a'.repeat(32);
const OTHER_CLUSTER_ID = 'b'.repeat(32);
const MIB = 2 ** 20;
const EARLY = '2026-01-01T00:00:00.000Z';
const LATE = '2026-01-02T00:00:00.000Z';
const version = versionOf(LATEST_LEVEL);

let root: string;
let config: NodeConfig;
let store: NodeStore;
let lost: LostCluster;
/** Runs while `restore` watches the store for running nodes. No time passes. */
let whileWatching: (delayMs: number) => Promise<unknown>;

const clock: Clock = {
  nowMs: () => 0,
  wallMs: () => 0,
  setTimer(delayMs, callback) {
    void whileWatching(delayMs).then(callback);
    return { cancel: () => undefined };
  },
};

/** The registry of the cluster before its loss. */
class LostCluster {
  readonly registry = new Registry();
  private index = 0;

  apply<Type extends Command['type']>(command: Extract<Command, { type: Type }>): Promise<CommandValues[Type]> {
    return propose<Type>(
      { propose: async (bytes: Uint8Array) => this.registry.apply(bytes, ++this.index, 3).result },
      command,
    );
  }

  addNode(name: string, peerId = `peer${name}`) {
    return this.apply<'startNode'>({
      type: 'startNode',
      name,
      peerId,
      controlAddresses: [],
      dataAddresses: [],
      version,
    });
  }

  removeNode(name: string) {
    return this.apply<'removeNode'>({
      type: 'removeNode',
      name,
      peerId: `peer${name}`,
      controlAddresses: [],
      force: false,
    });
  }

  addVolume(name: string, sizeBytes: number, importer: Extract<Command, { type: 'create' }>['importer'] = null) {
    return this.apply<'create'>({
      type: 'create',
      name,
      sizeBytes,
      blockSizeBytes: MIB,
      labels: {},
      importer,
      createdAt: EARLY,
    });
  }

  pack(origin: Partial<BackupOrigin>, entries: Iterable<StoredEntry> = this.registry.entries()): Promise<Buffer> {
    return packBackup(
      { clusterId: CLUSTER_ID, incarnation: 0, index: this.index, term: 3, savedAt: EARLY, ...origin },
      entries,
    );
  }

  async backUp(origin: Partial<BackupOrigin> = {}): Promise<string> {
    return fileWith(await this.pack(origin));
  }

  /** Stores a backup as the leader does. */
  async copyToStore(origin: Partial<BackupOrigin> = {}, leader = 'n1'): Promise<void> {
    await store.backups.writePart({ set: setOf(origin.incarnation ?? 0, leader), part: 0 }, await this.pack(origin));
  }
}

function fileWith(bytes: Uint8Array | string): string {
  writeFileSync(join(root, 'backup.gz'), bytes);
  return join(root, 'backup.gz');
}

function configOf(
  name: string,
  { clusterId = CLUSTER_ID, storeKeys = 'kind = "file"\ndirectory = "../store"' } = {},
): NodeConfig {
  const addresses = 'listen = "/ip4/127.0.0.1/tcp/7001"\ndataListen = "/ip4/127.0.0.1/tcp/7002"';
  return parseConfig(
    `name = "${name}"\nclusterId = "${clusterId}"\n${addresses}\n[store]\n${storeKeys}\n`,
    join(root, name, 'node.toml'),
  );
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'arch-restore-'));
  config = configOf('new');
  mkdirSync(join(root, 'store'));
  store = await openStore(config, false, silentLog);
  whileWatching = () => Promise.resolve();
  lost = new LostCluster();
  const { livenessEpoch } = await lost.addNode('n1');
  await lost.addNode('n2');
  await lost.addVolume('small', MIB);
  const { id, epoch: before } = await lost.addVolume('disk', 4 * MIB);
  await lost.apply<'acquire'>({ type: 'acquire', id, node: 'n1', livenessEpoch, epoch: before });
  const { epoch } = lost.registry.byId(id)!;
  const { store: log } = await store.takeOver(id, epoch, true);
  await log.writeHeader(new Uint8Array(8));
  await log.close();
  const generation = await lost.apply<'reserveGeneration'>({ type: 'reserveGeneration', id, epoch });
  await lost.apply<'snapshot'>({
    type: 'snapshot',
    id,
    epoch,
    generation,
    name: 'monday',
    root: null,
    createdAt: EARLY,
  });
  await lost.addVolume('half imported', 16 * MIB, { node: 'n1', livenessEpoch });
});
afterEach(async () => {
  await store.close();
  rmSync(root, { recursive: true });
});

const run = (file: string | null, node = config) => restore(node, file, { clock, version });
const namesOf = (records: Iterable<{ name: string }>) => Array.from(records, ({ name }) => name).sort();

function writeNote(node: string, note: Partial<StatusRecord> = {}): Promise<void> {
  const start = { starts: 1, run: '0123456789abcdef', writes: 1, stopped: false };
  return statusRecordStore(store, node).write({ node, ...start, term: 3, vote: 0, index: 1, indexTerm: 3, ...note });
}

/** The registry that the restored node starts with. */
async function restored(node = config): Promise<Registry> {
  const storage = await LevelStorage.open({
    id: node.name,
    directory: node.raftDirectory,
    bootstrap: [],
    log: silentLog,
  });
  const registry = new Registry();
  await Survivor.open(storage, registry).finally(() => storage.close());
  return registry;
}

function storeContent(): Record<string, string> {
  const files = readdirSync(join(root, 'store'), { recursive: true, withFileTypes: true }).filter((entry) =>
    entry.isFile(),
  );
  return Object.fromEntries(
    files.map(({ parentPath, name }) => [join(parentPath, name), readFileSync(join(parentPath, name), 'hex')]),
  );
}

/** Expects the restore to fail, leaving the store unchanged, no log and no lock. */
async function expectRefusal(file: string | null, code: ErrorCode, message: string, node = config): Promise<void> {
  const before = storeContent();
  await expect(run(file, node)).rejects.toMatchObject({ code, message: expect.stringContaining(message) });
  expect([storeContent(), existsSync(node.raftDirectory)]).toEqual([before, false]);
  if (existsSync(node.dataDirectory)) await (await lockDirectory(node.dataDirectory))();
}

describe('a backup', () => {
  it('becomes a cluster of the new node alone, in a new incarnation', async () => {
    await writeNote('n1', { term: 40 });
    expect(await run(await lost.backUp())).toEqual({
      node: 'new',
      incarnation: 1,
      savedAt: EARLY,
      volumes: 2,
      snapshots: 1,
      sizeBytes: 5 * MIB,
      newerAt: null,
      source: 'file',
      problems: [],
      removed: ['n1', 'n2'],
      upgrade: { from: 1, level: FLOOR_LEVEL },
    });
    const registry = await restored();
    const { peerId } = await loadOrCreateIdentity(config.identityFile);
    expect(registry.nodes()).toMatchObject([
      { name: 'new', peerId, version, controlAddresses: [config.listen], dataAddresses: [config.dataListen] },
    ]);
    expect(namesOf(registry.removedNodes())).toEqual(['n1', 'n2']);
    expect(namesOf(registry.volumes())).toEqual(['disk', 'monday', 'small']);
    expect([registry.byName('disk')?.owner, registry.incarnation, await store.incarnation()]).toEqual([null, 1, 1]);
    expect(registry.collection().suspended).toBe(true);
    expect(await statusRecordStore(store, 'new').read()).toMatchObject({ term: 41, starts: 1, stopped: true });
    expect(await startFile(config.raftDirectory).read()).toMatchObject({ starts: 1, incarnation: 1 });
    expect(readdirSync(config.dataDirectory).sort()).toEqual(['identity.key', 'raft']);
    await (await lockDirectory(config.dataDirectory))();
  });

  it("yields to a newer backup in the store, with that backup's volumes, labels, users and nodes", async () => {
    await lost.apply<'raiseLevel'>({ type: 'raiseLevel', level: LATEST_LEVEL });
    const user = (name: string) => ({ account: 'demo', name, role: 'owner', keyHash: 'old', changedAtMs: 0 }) as const;
    const addUser = (name: string) =>
      lost.apply<'addUser'>({ type: 'addUser', user: user(name), tokenSecret: 'f'.repeat(64) });
    for (const name of ['changed', 'removed']) await addUser(name);
    const file = await lost.backUp();
    await addUser('made');
    await lost.apply<'removeUser'>({ type: 'removeUser', account: 'demo', name: 'removed' });
    await lost.apply<'changeKey'>({
      type: 'changeKey',
      account: 'demo',
      name: 'changed',
      keyHash: 'new',
      changedAtMs: 1,
    });
    await lost.apply<'label'>({
      type: 'label',
      id: lost.registry.byName('disk')!.id,
      labels: { 'archipelago/account': 'demo' },
    });
    await lost.addVolume('later', MIB);
    await lost.addNode('n3');
    await lost.removeNode('n2');
    await lost.copyToStore({ savedAt: LATE });
    expect(await run(file)).toMatchObject({
      source: 'store',
      savedAt: LATE,
      newerAt: LATE,
      volumes: 3,
      removed: ['n1', 'n3'],
    });
    const registry = await restored();
    expect([namesOf(registry.nodes()), namesOf(registry.removedNodes()), registry.level]).toEqual([
      ['new'],
      ['n1', 'n2', 'n3'],
      LATEST_LEVEL,
    ]);
    expect(registry.users()).toEqual([{ ...user('changed'), keyHash: 'new', changedAtMs: 1 }, user('made')]);
    expect(registry.byName('disk')?.labels).toEqual({ 'archipelago/account': 'demo' });
  });

  it.each([
    ['is used if the store has no backup of its incarnation that is as new', 49, 'file'],
    ['yields if the store has such a backup', 50, 'store'],
  ])('that is older than an incarnation lost before its adoption %s', async (_, index, source) => {
    const file = await lost.backUp({ index: 50 });
    await lost.copyToStore({ index });
    await lost.apply<'raiseLevel'>({ type: 'raiseLevel', level: LATEST_LEVEL });
    await lost.addNode('n3');
    await lost.apply<'recover'>({ type: 'recover', incarnation: 1 });
    await store.beginIncarnation(1);
    await lost.copyToStore({ incarnation: 1, savedAt: LATE });
    expect(await run(file)).toMatchObject({ source, newerAt: LATE, removed: ['n1', 'n2', 'n3'] });
  });

  it.each([
    ['the same index', { incarnation: 1, index: 50 }, null],
    ['a lower index', { incarnation: 1, index: 49 }, null],
    ['an earlier incarnation', { incarnation: 0, index: 99 }, null],
    ['a later incarnation', { incarnation: 2, index: 20 }, LATE],
  ])('is compared with a backup in the store that has %s', async (_, origin, newerAt) => {
    await store.beginIncarnation(2);
    await lost.copyToStore({ ...origin, savedAt: LATE });
    expect(await run(await lost.backUp({ incarnation: 1, index: 50 }))).toMatchObject({
      newerAt,
      source: newerAt === null ? 'file' : 'store',
      incarnation: 3,
    });
  });

  it('replaces an older backup in the store as the source for `gc adopt`', async () => {
    await lost.copyToStore();
    await lost.apply<'rename'>({ type: 'rename', id: lost.registry.byName('disk')!.id, name: 'database' });
    await run(await lost.backUp({ savedAt: LATE }));
    const { backups } = findBackups(await readCopies(store.backups), CLUSTER_ID);
    expect(backups.map(({ origin }) => origin.savedAt)).toEqual([LATE]);
    expect(Buffer.concat([...backups[0]!.entries.values()]).toString()).toContain('"database"');
  });

  it.each(Array.from({ length: LATEST_LEVEL }, (_, index) => index + 1))(
    'of level %i is raised to the floor and no further',
    async (from) => {
      if (from > 1) await lost.apply({ type: 'raiseLevel', level: from });
      const level = Math.max(from, FLOOR_LEVEL);
      expect((await run(await lost.backUp())).upgrade).toEqual(from < level ? { from, level } : undefined);
      expect((await restored()).level).toBe(level);
    },
  );

  it('of an old level gets the level and the suspensions of an incarnation lost before its adoption', async () => {
    await lost.apply({ type: 'raiseLevel', level: 5 });
    const anna = { account: 'demo', name: 'anna' };
    const user = { ...anna, role: 'owner', keyHash: 'hash', changedAtMs: 0 } as const;
    await lost.apply({ type: 'addUser', user, tokenSecret: 'f'.repeat(64) });
    const file = await lost.backUp();
    await lost.apply({ type: 'raiseLevel', level: LATEST_LEVEL });
    await lost.apply({ type: 'recover', incarnation: 1 });
    await lost.apply({ type: 'suspendUser', ...anna, atMs: 1 });
    await store.beginIncarnation(1);
    await lost.copyToStore({ incarnation: 1, savedAt: LATE });
    expect(await run(file)).toMatchObject({ source: 'file', upgrade: { from: 5, level: LATEST_LEVEL } });
    const registry = await restored();
    expect([registry.level, registry.user('demo', 'anna')?.suspension?.isActive]).toEqual([LATEST_LEVEL, true]);
  });

  it('does not list nodes that were removed before it', async () => {
    await lost.removeNode('n2');
    expect(await run(await lost.backUp())).toMatchObject({ removed: ['n1'] });
  });

  it('does not give the name of a forgotten node to the new one', async () => {
    const commands = [{ type: 'raiseLevel', level: LATEST_LEVEL } as const, ...arrival(config.name)];
    for (const command of [...commands, removal(config.name), forgetting(config.name)]) await lost.apply(command);
    await expect(run(await lost.backUp())).rejects.toThrow('node names cannot be reused');
  });
});

describe('without a backup file', () => {
  it("the newest of the cluster's backups in the store is used", async () => {
    await lost.copyToStore({}, 'n1');
    await lost.addVolume('later', MIB);
    await lost.copyToStore({ savedAt: LATE }, 'n2');
    await lost.copyToStore({ clusterId: OTHER_CLUSTER_ID, index: 999 }, 'n3');
    expect(await run(null)).toMatchObject({ savedAt: LATE, newerAt: null, volumes: 3 });
    expect((await restored()).byName('later')).not.toBeNull();
  });

  it('a damaged backup is reported, whether or not another one can be used', async () => {
    await store.backups.writePart({ set: setOf(0, 'n2'), part: 0 }, Buffer.from('damaged'));
    await expectRefusal(null, 'not-found', 'is damaged');
    await lost.copyToStore();
    expect(await run(null)).toMatchObject({ source: 'store', problems: [expect.stringContaining('is damaged')] });
  });

  it('a deleted backup is reported, also after an interrupted attempt', async () => {
    await lost.copyToStore({ index: 40 });
    const newest = { clusterId: CLUSTER_ID, incarnation: 0, index: 50, term: 3, savedAt: LATE };
    const noChanges = gzipSync(changesText({ ...newest, base: 50, part: 1 }, []));
    await store.backups.writePart({ set: setOf(0, 'n2'), part: 1 }, noChanges);
    await store.backups.writePart({ set: baseSetOf(1), part: 0 }, await lost.pack(newest));
    expect((await run(null)).problems).toEqual([expect.stringContaining('lacks its first part')]);
  });

  it('a store without a backup is refused', async () => {
    await expectRefusal(null, 'not-found', 'the store has no registry backup');
  });
});

describe('a file is refused', () => {
  const edited = (edit: (text: string) => string) => (bytes: Buffer) => gzipSync(edit(gunzipSync(bytes).toString()));

  it.each<[string, (bytes: Buffer) => Uint8Array, ErrorCode, string]>([
    ['empty', () => Buffer.alloc(0), 'corrupt', 'it is empty'],
    ['truncated', (bytes) => bytes.subarray(0, -10), 'corrupt', 'cannot be decompressed'],
    ['no backup', () => gzipSync('{}\n'), 'corrupt', 'its header is invalid'],
    ['missing its last line', edited((text) => text.replace(/.*\n$/, '')), 'corrupt', 'it is truncated'],
    ['changed', edited((text) => text.replace('"disk"', '"dusk"')), 'corrupt', 'its checksum is wrong'],
    ['miscounted', edited((text) => text.replace('{"entries":', '{"entries":1')), 'corrupt', 'entries where'],
    [
      'of a newer format',
      edited((text) => text.replace('"version":1', '"version":2')),
      'unsupported-version',
      'has version 2',
    ],
  ])('when it is %s, although the store has a good backup', async (_, damage, code, message) => {
    await lost.copyToStore();
    await expectRefusal(fileWith(damage(await lost.pack({}))), code, message);
    expect(existsSync(config.dataDirectory)).toBe(false);
  });

  it('when it has a newer feature level', async () => {
    const entries = Array.from(lost.registry.entries(), ({ key, value }) => ({
      key,
      value: Uint8Array.of(LATEST_LEVEL + 1, ...value.subarray(1)),
    }));
    await expectRefusal(
      fileWith(await lost.pack({}, entries)),
      'unsupported-version',
      `format version ${LATEST_LEVEL + 1}`,
    );
  });

  it('when it belongs to another cluster', async () => {
    await expectRefusal(
      await lost.backUp({ clusterId: OTHER_CLUSTER_ID }),
      'conflict',
      `belongs to cluster ${OTHER_CLUSTER_ID}`,
    );
  });

  it('when it is missing or unreadable', async () => {
    await expectRefusal(join(root, 'missing.gz'), 'not-found', 'there is no file');
    await expect(run(root)).rejects.toMatchObject({ message: expect.stringContaining(`reading ${root}`) });
  });
});

describe('a store is refused', () => {
  it('when it belongs to another cluster', async () => {
    const file = await lost.backUp({ clusterId: OTHER_CLUSTER_ID });
    await expectRefusal(file, 'conflict', CLUSTER_ID, configOf('new', { clusterId: OTHER_CLUSTER_ID }));
  });

  it('when it is an empty mount point, which stays empty', async () => {
    mkdirSync(join(root, 'empty'));
    await expectRefusal(
      await lost.backUp(),
      'not-found',
      'there is no store',
      configOf('new', { storeKeys: 'kind = "file"\ndirectory = "../empty"' }),
    );
    expect(readdirSync(join(root, 'empty'))).toEqual([]);
  });

  it('when it is in memory', async () => {
    await expectRefusal(
      await lost.backUp(),
      'conflict',
      'is in memory',
      configOf('new', { storeKeys: 'kind = "memory"' }),
    );
  });
});

describe('a running node', () => {
  it.each([
    ['of the backup', 'n2'],
    ['that only the backup in the store has', 'n3'],
    ['with the name of the new node', 'new'],
  ])('%s prevents the restore', async (_, name) => {
    const file = await lost.backUp();
    await lost.addNode('n3');
    await lost.copyToStore();
    for (const node of ['n1', name]) await writeNote(node);
    // A node writes its status record every 2 s.
    whileWatching = async (delayMs) => delayMs > 2000 && writeNote(name, { writes: 2 });
    await expect(run(file)).rejects.toMatchObject({
      code: 'in-use',
      message: expect.stringMatching(`^${name} is still running`),
    });
    expect([await store.incarnation(), existsSync(config.raftDirectory)]).toEqual([0, false]);
    await writeNote(name, { writes: 3, stopped: true });
    whileWatching = () => Promise.resolve();
    expect(await run(file)).toMatchObject({ incarnation: 1 });
  });
});

describe('the new node', () => {
  it('must not have a Raft directory, which stays as it is', async () => {
    mkdirSync(config.raftDirectory, { recursive: true });
    writeFileSync(join(config.raftDirectory, 'log'), 'kept');
    await expect(run(await lost.backUp())).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('has run here before'),
    });
    expect([readFileSync(join(config.raftDirectory, 'log'), 'utf8'), await store.incarnation()]).toEqual(['kept', 0]);
  });

  it('must not be marked as removed', async () => {
    mkdirSync(config.dataDirectory);
    writeFileSync(join(config.dataDirectory, 'removed'), '');
    await expectRefusal(await lost.backUp(), 'removed', 'was removed');
  });

  it('must not be in use by another command', async () => {
    mkdirSync(config.dataDirectory);
    const unlock = await lockDirectory(config.dataDirectory);
    await expect(run(await lost.backUp()).finally(unlock)).rejects.toMatchObject({ code: 'in-use' });
    expect(await store.incarnation()).toBe(0);
  });

  it.each(['n1', 'n2', 'n3'])(
    'must not take the name %s of a member, a removed node or a node that joined after the backup',
    async (name) => {
      await lost.removeNode('n2');
      const file = await lost.backUp();
      await lost.addNode('n3');
      await lost.copyToStore();
      await expectRefusal(file, 'exists', `had a node ${name} already`, configOf(name));
    },
  );

  it('may be a former member that still has its identity', async () => {
    mkdirSync(config.dataDirectory);
    await lost.addNode('new', (await loadOrCreateIdentity(config.identityFile)).peerId);
    await writeNote('new', { starts: 5, stopped: true });
    expect(await run(await lost.backUp())).toMatchObject({ removed: ['n1', 'n2'] });
    expect([namesOf((await restored()).nodes()), (await statusRecordStore(store, 'new').read())?.starts]).toEqual([
      ['new'],
      6,
    ]);
  });

  it('discards the log of an interrupted restore', async () => {
    mkdirSync(`${config.raftDirectory}.restoring`, { recursive: true });
    writeFileSync(join(`${config.raftDirectory}.restoring`, 'left'), '');
    await run(await lost.backUp());
    expect([namesOf((await restored()).nodes()), existsSync(join(config.raftDirectory, 'left'))]).toEqual([
      ['new'],
      false,
    ]);
  });
});

it.each([
  ['is missing', false, []],
  ['is of an unfinished recovery', true, ['kept']],
])('only confirmed NBD grants survive if the backup in the store %s', async (_, hasBackup, kept: string[]) => {
  await lost.apply({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { id } = await lost.addVolume('granted', MIB);
  const grant = (client: string, readOnly = false) =>
    lost.apply({ type: 'grantAccess', id, grant: { client, readOnly, snapshots: false } });
  const clients = ['kept', 'leaked', 'reduced'];
  for (const client of clients) await grant(client);
  const file = await lost.backUp();
  await lost.apply({ type: 'revokeAccess', id, client: 'leaked' });
  await grant('reduced', true);
  if (hasBackup) {
    await lost.apply({ type: 'recover', incarnation: 1 });
    await store.beginIncarnation(1);
    await lost.copyToStore({ incarnation: 1 });
  }
  const revoked = clients.filter((client) => !kept.includes(client));
  expect((await run(file)).revokedGrants).toEqual(revoked.map((client) => ({ volume: 'granted', client })));
  expect((await restored()).byId(id)!.access?.map(({ client }) => client) ?? []).toEqual(kept);
});

describe('admin API tokens', () => {
  /** Returns a backup file from before the revocation of `leaked`. */
  async function backUpThenRevoke(): Promise<string> {
    await lost.apply({ type: 'raiseLevel', level: LATEST_LEVEL });
    for (const name of ['kept', 'leaked']) await lost.apply({ type: 'createToken', token: tokenNamed(name) });
    const file = await lost.backUp();
    await lost.copyToStore({}, 'n2');
    await lost.apply({ type: 'removeToken', tokenId: tokenNamed('leaked').tokenId });
    return file;
  }
  const removeCopies = () => removeSets(store.backups, [setOf(0, 'n2')]);

  it.each<[string, () => Promise<unknown>, string[], string[]]>([
    ['has the revocation', () => lost.copyToStore(), ['kept'], []],
    ['is missing', removeCopies, [], ['kept', 'leaked']],
    [
      'is damaged, and an outdated one is left',
      () => store.backups.writePart({ set: setOf(0, 'n1'), part: 0 }, Buffer.from('damaged')),
      [],
      ['kept', 'leaked'],
    ],
    [
      'is only the copy of the file that an interrupted restore has left',
      async () => {
        await removeCopies();
        await store.backups.writePart({ set: baseSetOf(1), part: 0 }, readFileSync(join(root, 'backup.gz')));
      },
      [],
      ['kept', 'leaked'],
    ],
    [
      'is newer, but of an unfinished recovery, so that the file is used',
      async () => {
        await removeCopies();
        await lost.apply({ type: 'recover', incarnation: 1 });
        await store.beginIncarnation(1);
        await lost.copyToStore({ incarnation: 1 });
      },
      ['kept'],
      ['leaked'],
    ],
  ])('do not return after their revocation if the backup in the store %s', async (_, prepare, kept, revoked) => {
    const file = await backUpThenRevoke();
    await prepare();
    expect((await run(file)).tokens).toEqual({ kept, revoked });
    expect(namesOf((await restored()).tokens())).toEqual(kept);
  });
});
