/** The damage of one account stops no background work for another, and is reported. */
import { beforeEach, expect, it, vi } from 'vitest';
import { ArchipelagoError, collect, silentLog } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { storedAccounts } from '../../../src/objects/backup/source.ts';
import { bareEntry } from '../../../src/objects/codec.ts';
import { containerKey, expiryKey, objectKey, prefixEnd } from '../../../src/objects/core/keys.ts';
import { encodeLifecycle } from '../../../src/objects/lifecycle/rules.ts';
import { CONTAINER, MAINTENANCE_MS, OwnerCluster, type OwnerNode } from '../owner-cluster.ts';

const MINUTE_MS = 60_000;
/** Its keys precede those of `CONTAINER`. */
const BAD = { account: 'bad', container: 'box' };

let cluster: OwnerCluster;
let node: OwnerNode;
const log = { ...silentLog, error: vi.fn(), child: () => log };

beforeEach(async () => {
  log.error.mockClear();
  cluster = new OwnerCluster();
  node = cluster.start('a', Infinity, { log });
  for (const place of [BAD, CONTAINER])
    await node.owner.handle('changeContainer', { ...place, headers: {}, mayCreate: true });
});

const table = () => node.owner['present']!.table;
const soon = () => cluster.clock.wallMs() / 1000 + 1;
const garbage = (key: string | Uint8Array) => ({ key: Buffer.from(key), value: Uint8Array.of(1, 0xff), blocks: [] });
const store = (put: ReturnType<typeof bareEntry>[], remove: Uint8Array[] = []) =>
  table().change([], () => ({ put, remove, result: null }));
const failing = () => node.owner.failingTasks.map(({ name, skipped, accounts }) => `${name} ${skipped} ${accounts}`);

async function count(prefix: string): Promise<number> {
  const from = Buffer.from(prefix);
  return (await table().scan({ from, to: prefixEnd(from), limit: 500 })).entries.length;
}

async function runAfter(ms: number): Promise<void> {
  cluster.clock.advance(ms);
  await cluster.run(2 * MAINTENANCE_MS);
}

function expireByRule(place: typeof BAD) {
  const text = encodeLifecycle([{ id: 'r', isEnabled: true, filter: {}, expiration: { dateMs: 86_400_000 } }]);
  return node.owner.handle('changeConfiguration', { ...place, kind: 'lifecycle', text });
}

it('expiry passes more damaged objects than a batch holds, and logs each of the first 100 once', async () => {
  const places = Array.from({ length: 120 }, (_, number) => ({ ...BAD, name: String(number) }));
  await store(places.flatMap((place) => [garbage(objectKey(place)), bareEntry(expiryKey(soon(), place))]));
  await node.put('x', { deleteAt: soon() });
  await runAfter(0);
  expect([await count('odemo'), await count('obad'), failing()]).toEqual([0, 120, ['expiry 100 bad']]);
  expect(log.error).toHaveBeenCalledTimes(100);
});

it('a failed assertion is reported until the step succeeds', async () => {
  for (const place of [BAD, CONTAINER]) await node.put('x', { ...place, deleteAt: soon() });
  const container = (await table().get(containerKey(BAD.account, BAD.container)))!;
  await store([], [container.key]);
  await runAfter(0);
  expect([await count('odemo'), node.owner.failingTasks]).toMatchObject([0, [{ code: 'internal' }]]);
  await store([container]);
  await runAfter(0);
  expect([await count('o'), failing()]).toEqual([0, []]);
});

it('each cleanup skips a damaged record, also before GC, and stops reporting one that is gone', async () => {
  const damaged = [...[...'gufin'].map((letter) => `${letter}bad\0box\0x\0id`), 'llist\0'].map(garbage);
  await store([...damaged, bareEntry(Buffer.from('tlist'))]);
  for (let times = 0; times < 2; times++) await node.put('x');
  await node.owner.handle('giveUpGraves', {});
  expect(await count('gdemo')).toBe(1);
  await runAfter(130 * MINUTE_MS);
  await runAfter(10 * MINUTE_MS);
  expect([await count('gdemo'), await count('gbad')]).toEqual([0, 1]);
  expect(failing()).toEqual(['multipart-uploads 2 bad', 'piece-lists 1 ', 'tombstones 1 bad', 'posted-blocks 2 bad']);
  await store(
    [],
    damaged.map(({ key }) => key),
  );
  await runAfter(30 * MINUTE_MS);
  expect(failing()).toEqual([]);
});

it('lifecycle rules pass a damaged object of their bucket, and a damaged record of their progress', async () => {
  await node.put('z');
  await expireByRule(CONTAINER);
  await store([garbage(objectKey({ ...CONTAINER, name: 'a' })), garbage('j')]);
  await runAfter(0);
  expect([await node.stat('z'), failing()]).toEqual([null, ['lifecycle 2 demo']]);
});

it('damaged lifecycle rules are reported until they are replaced', async () => {
  await node.owner.handle('changeConfiguration', { ...BAD, kind: 'lifecycle', text: 'damaged' });
  await runAfter(0);
  expect(failing()).toEqual(['lifecycle 1 bad']);
  await expireByRule(BAD);
  await runAfter(0);
  expect(failing()).toEqual([]);
});

/** Moves the index to a node with an empty cache. Returns the page of object `c`, and the spy on page reads. */
async function reopenWithPages() {
  // Each of these records fills a page.
  for (const name of 'abcde') await node.put(name, { contentType: 'x'.repeat(40_000) });
  await table().checkpoint();
  const root = await table().tree.page(table().tree.root!);
  const { generation, sequence } = root.child(root.rowFor('odemo\0box\0c'));
  await node.owner.release();
  node = cluster.start('b', Infinity, { pageCache: new PageCache() });
  const read = cluster.store.readPage.bind(cluster.store);
  return { generation, sequence, read, reads: vi.spyOn(cluster.store, 'readPage') };
}

const scan = (skipsDamage: boolean) => node.owner.handle('scanContents', { from: '', limit: 9, skipsDamage });
const EIO = new ArchipelagoError('io-error', 'EIO');

it('neither an outage of the store nor one failed read counts as damage', async () => {
  const { read, reads } = await reopenWithPages();
  await node.stat('a');
  reads.mockRejectedValue(EIO);
  await expect(scan(true)).rejects.toMatchObject({ code: 'io-error' });
  reads.mockImplementation(read).mockRejectedValueOnce(EIO);
  expect((await scan(false)).contents).toHaveLength(5);
});

it.each(['lost', 'unreadable'])('only lifecycle rules and the scrub pass a page that is %s', async (fault) => {
  const { generation, sequence, read, reads } = await reopenWithPages();
  if (fault === 'lost') await cluster.store.remove('page', [{ generation, index: sequence }]);
  else
    reads.mockImplementation((...name) =>
      name[0] === generation && name[1] === sequence ? Promise.reject(EIO) : read(...name),
    );
  await expect(scan(false)).rejects.toMatchObject({ code: 'corrupt' });
  expect(await scan(true)).toMatchObject({ contents: { length: 4 }, unreadable: [{ name: 'c' }] });
  await expireByRule(CONTAINER);
  await runAfter(0);
  expect([await node.stat('e'), failing()]).toEqual([null, ['lifecycle 1 demo']]);
});

it('while generations cannot be closed, objects expire and tombstones keep their data', async () => {
  for (let times = 0; times < 2; times++) await node.put('x', { deleteAt: soon() });
  for (let times = 0; times < 50; times++) node.calls.fail('closeGenerations', 'unavailable');
  await runAfter(130 * MINUTE_MS);
  expect(failing(), 'a short outage is normal').toEqual([]);
  await node.put('y', { deleteAt: soon() });
  await runAfter(10 * MINUTE_MS);
  expect([await count('o'), await count('g'), failing()]).toEqual([0, 3, ['generations 0 ']]);
});

it('a site backup lists the accounts that follow a damaged one', async () => {
  await store([garbage('abad')]);
  expect(await collect(storedAccounts(node.owner.handle.bind(node.owner) as never))).toEqual(['bad', 'demo']);
});
