/**
 * Retried requests, from the gateway's request ids to the owner's receipts, and the index clock by which receipts and
 * tombstones age.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { OpenTable } from '../../../src/mapper/index.ts';
import type { Change, IndexCaller, IndexCalls } from '../../../src/objects/calls.ts';
import { tenuresOf } from '../../../src/objects/codec.ts';
import { prefixEnd, RECEIPTS, TENURES, TOMBSTONES } from '../../../src/objects/core/keys.ts';
import { RECEIPT_MS } from '../../../src/objects/index/receipts.ts';
import { IndexRequests } from '../../../src/objects/index-requests.ts';
import { CONTAINER, OwnerCluster, type OwnerNode } from '../owner-cluster.ts';

const MINUTE_MS = 60_000;
const X = { ...CONTAINER, name: 'x' };
const [OLD, NEW] = ['0a'.repeat(16), '0b'.repeat(16)];
const METADATA = { headers: { 'x-object-meta-a': '1' }, contentType: null, deleteAt: null };

let cluster: OwnerCluster;
let nodes: OwnerNode[];
let owner: OwnerNode;
let requests: IndexRequests;
/** The fault that hits the next attempt at a change. */
let fate: 'delivered' | 'response lost' | 'delayed';
let delayed: () => Promise<unknown>;

beforeEach(async () => {
  cluster = new OwnerCluster();
  nodes = [cluster.start('a'), cluster.start('b')];
  owner = nodes[0]!;
  fate = 'delivered';
  requests = new IndexRequests(send as IndexCaller, cluster.clock, 'gateway');
  await owner.createContainer();
});

async function send(name: keyof IndexCalls, request: never): Promise<unknown> {
  if (name === 'stamp') return owner.owner.handle(name, request);
  const planned = fate;
  fate = 'delivered';
  const deliver = () => owner.owner.handle(name, request);
  if (planned === 'delivered') return deliver();
  if (planned === 'delayed') delayed = deliver;
  else await deliver();
  throw new ArchipelagoError('timeout', 'planted');
}

/** A request whose first attempt has timed out. */
async function timedOut(how: typeof fate, name: Change, request: object) {
  const attempts = requests.begin(name, request);
  fate = how;
  await expect(attempts.send()).rejects.toMatchObject({ code: 'timeout', message: 'planted' });
  return attempts;
}

async function takeOver(): Promise<void> {
  cluster.expire(owner);
  owner.revive();
  owner = nodes.find((node) => node !== owner)!;
  await owner.owner.own();
}

const table = () => (owner.owner as unknown as { present: { table: OpenTable } }).present.table;
const stored = async (from: Uint8Array) => (await table().scan({ from, to: prefixEnd(from), limit: 500 })).entries;
const REMOVAL = { ...X, conditions: {} };
const IF_OLD = { ...X, conditions: { match: [OLD] } };
const removeX = () => owner.owner.handle('removeAll', { account: X.account, doomed: [X] });

describe('a retry after a lost response and a takeover', () => {
  const COMMITTED = { modifiedAtMs: expect.any(Number), version: expect.any(Number) };
  const copy = { from: { ...X, name: 'source' }, fromConditions: {}, isFresh: false, contentType: null };
  it.each<[Change, () => Promise<object> | object, unknown]>([
    ['commit', () => owner.upload('x', { conditions: { match: [OLD] } }), { etag: 'ab'.repeat(16), ...COMMITTED }],
    ['copy', async () => ({ ...(await owner.upload('x')), ...copy }), { etag: 'ab'.repeat(16), ...COMMITTED }],
    [
      'copySnapshot',
      async () => ({ ...(await owner.upload('x')), snapshotId: cluster.snapshot() }),
      { etag: expect.stringMatching(/^snapshot-/), ...COMMITTED },
    ],
    ['changeObject', () => ({ ...REMOVAL, ...METADATA }), { etag: OLD, ...COMMITTED }],
    ['remove', () => REMOVAL, null],
    [
      'removeAll',
      () => ({ account: X.account, doomed: [X, { ...X, name: 'none' }] }),
      [null, { refused: 'no-object' }],
    ],
  ])('%s gets the first result, and leaves a newer object alone', async (name, requestOf, result) => {
    await owner.put('source');
    await owner.put('x', { etag: OLD });
    const attempts = await timedOut('response lost', name, await requestOf());
    await owner.put('x', { etag: NEW });
    const [newer, snapshots] = [await owner.stat('x'), cluster.keptSnapshots()];
    await takeOver();
    expect(await attempts.send()).toEqual(result);
    expect([await owner.stat('x'), cluster.keptSnapshots()]).toEqual([newer, snapshots]);
  });

  it('does not undo a later change of a container or an account', async () => {
    const other = { ...CONTAINER, container: 'other' };
    const creation = await timedOut('response lost', 'changeContainer', {
      ...other,
      headers: { a: 'first' },
      mayCreate: true,
    });
    const removed = await timedOut('response lost', 'removeContainer', other);
    const change = await timedOut('response lost', 'changeAccount', { account: X.account, headers: { a: 'first' } });
    await owner.owner.handle('changeContainer', { ...other, headers: { a: 'later' }, mayCreate: true });
    await owner.owner.handle('changeAccount', { account: X.account, headers: { a: 'later' } });
    await takeOver();
    expect([await creation.send(), await removed.send(), await change.send()]).toEqual([{ isNew: true }, null, null]);
    const found = await owner.owner.handle('look', { ...other, name: null });
    expect([found.account?.headers, found.container?.headers]).toEqual([{ a: 'later' }, { a: 'later' }]);
  });
});

describe('a delayed first attempt', () => {
  it('is not applied after its retry was refused', async () => {
    await owner.put('x');
    const attempts = await timedOut('delayed', 'commit', await owner.upload('x', { conditions: { noneMatch: ['*'] } }));
    expect(await attempts.send()).toEqual({ refused: 'unmet' });
    await removeX();
    await delayed();
    expect(await owner.stat('x')).toBeNull();
  });

  it.each(['the same', 'the next'])('is not applied by %s owner after its receipt was removed', async (which) => {
    await owner.put('x');
    const attempts = await timedOut('delayed', 'remove', REMOVAL);
    expect(await attempts.send()).toBeNull();
    await owner.put('x', { etag: NEW });
    await cluster.run(RECEIPT_MS + MINUTE_MS);
    expect(await stored(RECEIPTS)).toEqual([]);
    if (which === 'the next') await takeOver();
    await delayed();
    expect(await owner.stat('x')).toMatchObject({ etag: NEW });
  });
});

describe('receipts', () => {
  it('last two minutes, after which a retry has an unknown outcome', async () => {
    await owner.put('x');
    const attempts = await timedOut('response lost', 'remove', REMOVAL);
    await cluster.run(RECEIPT_MS);
    expect(await attempts.send()).toBeNull();
    await cluster.run(MINUTE_MS);
    await expect(attempts.send()).rejects.toMatchObject({
      code: 'timeout',
      message: expect.stringContaining('outcome is unknown'),
    });
    expect(attempts.mayRetry).toBe(false);
  });

  it('are removed although no owner lasts as long as they do', async () => {
    const request = { account: X.account, headers: {} };
    await Promise.all(Array.from({ length: 1200 }, () => requests.begin('changeAccount', request).send()));
    for (let owners = 0; owners < 3; owners++) {
      await cluster.run(MINUTE_MS);
      await takeOver();
    }
    expect(await table().scan({ from: RECEIPTS, to: prefixEnd(RECEIPTS), limit: 1 })).toMatchObject({ entries: [] });
  });

  it('are not stored for a refused first attempt', async () => {
    expect(await requests.begin('removeContainer', { ...CONTAINER, container: 'none' }).send()).toEqual({
      refused: 'no-container',
    });
    expect(await stored(RECEIPTS)).toEqual([]);
  });

  it('get a new stamp when a gateway with a stalled clock has used an expired one', async () => {
    requests = new IndexRequests(send as IndexCaller, new OwnerCluster().clock, 'suspended');
    await requests.begin('changeAccount', { account: X.account, headers: {} }).send();
    await cluster.run(RECEIPT_MS + MINUTE_MS);
    await owner.put('x');
    const attempts = requests.begin('remove', REMOVAL);
    await expect(attempts.send()).rejects.toMatchObject({ code: 'unavailable' });
    expect([attempts.mayRetry, await attempts.send(), await owner.stat('x')]).toEqual([true, null, null]);
  });
});

describe('a conditional change', () => {
  it.each(['remove', 'changeObject'] as const)(
    '%s with If-Match is refused after another client has replaced the object',
    async (name) => {
      await owner.put('x', { etag: OLD });
      await owner.put('x', { etag: NEW });
      expect(await requests.begin(name, { ...IF_OLD, ...METADATA }).send()).toEqual({
        refused: 'unmet',
      });
    },
  );

  it.each(['remove', 'changeObject'] as const)(
    'a retried %s is refused if its If-Match was stale from the start',
    async (name) => {
      await owner.put('x');
      const attempts = await timedOut('delayed', name, { ...IF_OLD, ...METADATA });
      await owner.put('x', { etag: NEW });
      expect(await attempts.send()).toEqual({ refused: 'unmet' });
    },
  );

  it('a retried conditional DELETE that was applied succeeds', async () => {
    await owner.put('x', { etag: OLD });
    const attempts = await timedOut('response lost', 'remove', IF_OLD);
    await owner.put('x', { etag: NEW });
    expect([await attempts.send(), (await owner.stat('x'))?.etag]).toEqual([null, NEW]);
  });
});

describe('the index clock', () => {
  it('lets a tombstone expire after two hours, over any number of owners', async () => {
    await owner.put('x');
    await cluster.run(5 * MINUTE_MS);
    await removeX();
    const tombstones: number[] = [];
    for (let owners = 0; owners < 5; owners++) {
      await cluster.run(29 * MINUTE_MS);
      tombstones.push((await stored(TOMBSTONES)).length);
      await takeOver();
    }
    expect(tombstones).toEqual([1, 1, 1, 1, 0]);
  });

  it('does not count time without an owner, or a jump of the wall clock', async () => {
    await owner.put('x');
    await removeX();
    await cluster.run(MINUTE_MS);
    await owner.owner.release();
    cluster.clock.advance(180 * MINUTE_MS);
    cluster.clock.wallOffsetMs += 180 * MINUTE_MS;
    await owner.owner.own();
    await cluster.run(11 * MINUTE_MS);
    expect(await stored(TOMBSTONES)).toHaveLength(1);
  });

  it('keeps only the tenures of the last two hours', async () => {
    for (let owners = 0; owners < 5; owners++) {
      await owner.put('x');
      await owner.put('x');
      await cluster.run(50 * MINUTE_MS);
      await takeOver();
    }
    expect(tenuresOf(await table().get(TENURES))).toHaveLength(3);
  });
});
