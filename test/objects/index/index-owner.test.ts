/** Ownership of the object index: acquisition, leases, fencing, durability, store failures and release. */
import { beforeEach, describe, expect, it } from 'vitest';
import { ArchipelagoError, type Epoch, silentLog, type VolumeId } from '../../../src/base/index.ts';
import type { UploadCommit } from '../../../src/objects/calls.ts';
import { containersIn, objectsIn } from '../../../src/objects/packed-list.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { CONTAINER, LEASE_WAIT_MS, MAINTENANCE_MS, OwnerCluster, type OwnerNode } from '../owner-cluster.ts';
import { settle, stateOf } from '../support.ts';

const LEASE_MS = 5_000;
const query = { limit: 10, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
/** The error of a request that may have been carried out. `unavailable` would let the gateway repeat a bulk delete. */
const OUTCOME_UNKNOWN = 'timeout';

let cluster: OwnerCluster;
let a: OwnerNode;
let b: OwnerNode;
/** The upload of the object 'x'. */
let stored: UploadCommit;

beforeEach(() => {
  cluster = new OwnerCluster();
  a = cluster.start('a', LEASE_MS);
  b = cluster.start('b');
});

/** Makes node a the owner, of an index with the object 'x'. */
async function storeAtA(): Promise<void> {
  await a.createContainer();
  stored = await a.put('x');
}

describe('acquisition', () => {
  it('is refused until the registry has an object index', async () => {
    const { id } = cluster.record;
    expect([a.owner.isTable(id), a.owner.isTable((id + 1) as VolumeId)]).toEqual([true, false]);
    a.owner.update(null);
    expect(a.owner.isTable(id)).toBe(false);
    expect(await stateOf(a.stat('x'))).toBe('unavailable');
    expect(a.calls.started).toEqual([]);
  });

  it('happens once, on the first of several concurrent requests', async () => {
    expect(a.owner.owned()).toEqual([]);
    expect(await Promise.all([a.stat('x'), a.owner.own(), a.createContainer()])).toEqual([
      null,
      { epoch: 1 },
      { isNew: true },
    ]);
    await a.stat('x');
    expect(cluster.record.owner).toEqual({ node: 'a', epoch: 1 });
    expect(a.owner.owned()).toEqual([{ id: cluster.record.id, clients: 0 }]);
    expect([a.calls.count('acquire'), a.takeovers.length]).toEqual([1, 1]);
  });

  it('is not attempted while another node is the owner', async () => {
    await storeAtA();
    await expect(b.stat('x')).rejects.toMatchObject({ code: 'stale-epoch' });
    await expect(b.owner.own()).rejects.toMatchObject({ code: 'stale-epoch' });
    expect(b.calls.started).toEqual([]);
  });

  it('leaves the store alone on the node that loses a race', async () => {
    const resume = b.calls.hold('acquire');
    const loser = b.owner.own();
    await storeAtA();
    resume();
    expect(await stateOf(loser)).toBe('stale-epoch');
    expect([b.takeovers, b.owner.owned()]).toEqual([[], []]);
    await a.put('y');
  });

  it('is refused to an expired node until it has a new liveness epoch', async () => {
    cluster.expire(a);
    await expect(a.owner.own()).rejects.toMatchObject({ code: 'stale-epoch' });
    expect(a.takeovers).toEqual([]);
    a.revive();
    cluster.clock.advance(LEASE_MS);
    expect(await stateOf(a.createContainer())).toBe('resolved');
  });

  it.each(['acquire', 'acquire response', 'takeOver', 'appendJournal', 'sync'])(
    'can be repeated after a failure of %s',
    async (call) => {
      await storeAtA();
      cluster.expire(a);
      b.calls.fail(call);
      await expect(b.stat('x')).rejects.toMatchObject({ code: 'io-error' });
      expect([b.owner.owned(), b.openLogs]).toEqual([[], 0]);
      expect(await b.stat('x')).toMatchObject({ upload: stored.upload });
      expect(cluster.record.owner).toEqual({ node: 'b', epoch: 2 });
    },
  );

  it('closes the log before it reports a failure, so that a retry does not open the log twice', async () => {
    a.calls.fail('sync');
    const resume = a.calls.hold('close');
    const acquired = a.owner.own();
    expect(await stateOf(acquired)).toBe('pending');
    resume();
    expect(await stateOf(acquired)).toBe('io-error');
  });

  it('fails on a damaged header instead of serving an empty index', async () => {
    await storeAtA();
    await a.owner.release();
    const { store, header } = await cluster.store.takeOver(cluster.record.id, 1 as Epoch, true);
    await store.writeHeader(header!.map((byte, at) => (at === header!.length - 1 ? byte ^ 1 : byte)));
    await store.close();
    await expect(b.stat('x')).rejects.toMatchObject({ code: 'corrupt' });
    expect([b.owner.owned(), b.openLogs]).toEqual([[], 0]);
  });

  it('serves nothing if the ownership ends while the index is being opened', async () => {
    await storeAtA();
    cluster.expire(a);
    const resume = b.calls.hold('sync');
    const read = b.stat('x');
    await settle();
    cluster.expire(b);
    resume();
    expect(await stateOf(read)).toBe('timeout');
    expect([b.owner.owned(), b.openLogs]).toEqual([[], 0]);
  });
});

describe('an expired lease', () => {
  beforeEach(storeAtA);

  it('delays responses until it is renewed', async () => {
    cluster.clock.advance(LEASE_MS - 1);
    expect(await stateOf(a.stat('x'))).toBe('resolved');
    cluster.clock.advance(1);
    const read = a.stat('x');
    expect(await stateOf(read)).toBe('pending');
    a.renew(LEASE_MS);
    expect(await read).toMatchObject({ upload: stored.upload });
  });

  it('is not revived by a renewal that has itself expired', async () => {
    cluster.clock.advance(LEASE_MS + 2);
    const read = a.stat('x');
    await settle();
    a.renew(-1);
    expect(await stateOf(read)).toBe('pending');
  });

  it('fails reads, refusals and errors alike when no renewal comes, because each may be out of date', async () => {
    cluster.clock.advance(LEASE_MS);
    const requests = [
      a.stat('x'),
      a.owner.handle('objects', { ...CONTAINER, query }),
      a.owner.handle('removeContainer', CONTAINER),
      a.owner.handle('mapDisk', { ...CONTAINER, name: 'missing', reading: 'raw' }),
    ];
    expect(await Promise.all(requests.map(stateOf))).toEqual(Array(4).fill('pending'));
    cluster.clock.advance(LEASE_WAIT_MS);
    for (const state of await Promise.all(requests.map(stateOf))) expect(state).toBe(OUTCOME_UNKNOWN);
    a.renew(LEASE_MS);
    expect(await a.stat('x')).not.toBeNull();
    expect(a.takeovers, 'a late renewal needs no takeover').toHaveLength(1);
  });

  it('withholds the acknowledgement of a change that started under a valid lease', async () => {
    const resume = a.calls.hold('sync');
    const change = a.createContainer('late');
    await settle();
    cluster.clock.advance(LEASE_MS);
    resume();
    expect(await stateOf(change)).toBe('pending');
    cluster.clock.advance(LEASE_WAIT_MS);
    expect(await stateOf(change)).toBe(OUTCOME_UNKNOWN);
  });

  it('is not replaced by the lease of a later liveness epoch', async () => {
    a.isPartitioned = true;
    cluster.clock.advance(LEASE_MS);
    cluster.expire(a);
    await b.put('x');
    a.revive();
    const read = a.stat('x');
    expect(await stateOf(read)).toBe('pending');
    cluster.clock.advance(LEASE_WAIT_MS);
    expect(await stateOf(read)).toBe(OUTCOME_UNKNOWN);
  });

  it('is not extended by renewals after a revocation', async () => {
    a.owner.update({ ...cluster.record, revoked: true });
    a.renew(10 * LEASE_MS);
    expect(await stateOf(a.stat('x'))).toBe('resolved');
    cluster.clock.advance(LEASE_MS);
    expect(await stateOf(a.stat('x'))).toBe('pending');
  });
});

describe('loss of ownership', () => {
  beforeEach(storeAtA);

  it('closes the index, and the next owner has every acknowledged change', async () => {
    cluster.expire(a);
    await settle();
    expect([a.owner.owned(), a.openLogs]).toEqual([[], 0]);
    expect(await b.stat('x')).toMatchObject({ upload: stored.upload, blocks: stored.blocks });
    expect(b.takeovers, 'the previous owner must be fenced').toEqual([{ epoch: 2, clean: false }]);
    await expect(a.stat('x')).rejects.toMatchObject({ code: 'stale-epoch' });
  });

  it.each([
    ['no index', () => null],
    ['another node under the same epoch', () => ({ ...cluster.record, owner: { node: 'b', epoch: 1 as Epoch } })],
    ['this node under a later epoch', () => ({ ...cluster.record, owner: { node: 'a', epoch: 3 as Epoch } })],
  ])('follows from a record with %s', async (_, record) => {
    a.owner.update(record());
    await settle();
    expect([a.owner.owned(), a.openLogs]).toEqual([[], 0]);
  });

  it('fails a request in flight at once, although the lease is valid', async () => {
    const resume = a.calls.hold('sync');
    const change = a.createContainer('late');
    await settle();
    cluster.expire(a);
    resume();
    expect(await stateOf(change)).toBe(OUTCOME_UNKNOWN);
  });

  it('fails a request that waits for the lease, although the lease is renewed', async () => {
    cluster.clock.advance(LEASE_MS);
    const read = a.stat('x');
    await settle();
    cluster.expire(a);
    a.renew(LEASE_MS);
    expect(await stateOf(read)).toBe(OUTCOME_UNKNOWN);
  });

  it('is enforced by the store when the previous owner has missed it', async () => {
    const stale = await a.upload('x');
    a.isPartitioned = true;
    cluster.expire(a);
    const current = await b.put('x');
    expect(await stateOf(a.owner.handle('commit', stale))).toMatch(/^(stale-epoch|unavailable|timeout)$/);
    expect([a.owner.owned(), a.openLogs]).toEqual([[], 0]);
    expect(cluster.record.owner, 'the previous owner cannot release the new ownership').toEqual({
      node: 'b',
      epoch: 2,
    });
    cluster.expire(b);
    expect(await cluster.start('c').stat('x')).toMatchObject({ upload: current.upload });
  });

  it('makes the same node read the index again when it returns', async () => {
    cluster.expire(a);
    const current = await b.put('x');
    await b.owner.release();
    a.revive();
    expect(await a.stat('x')).toMatchObject({ upload: current.upload });
    expect(await a.owner.own()).toEqual({ epoch: 3 });
  });

  it('delays the next acquisition until the log is closed', async () => {
    const resume = a.calls.hold('close');
    cluster.expire(a);
    a.revive();
    const read = a.stat('x');
    expect(await stateOf(read)).toBe('pending');
    expect(a.takeovers).toHaveLength(1);
    resume();
    expect(await read).toMatchObject({ upload: stored.upload });
  });

  it('allows the next acquisition when closing the log fails', async () => {
    a.calls.fail('close');
    cluster.expire(a);
    a.revive();
    expect(await a.stat('x')).toMatchObject({ upload: stored.upload });
  });
});

describe('a response', () => {
  beforeEach(storeAtA);

  const { account } = CONTAINER;
  const target = () => ({ ...CONTAINER, name: 'x', upload: stored.upload, conditions: {} });
  const copy = () => ({
    ...target(),
    name: 'y',
    upload: 'copy',
    generation: stored.generation,
    headers: {},
    deleteAt: null,
    contentType: 'a/b',
  });
  const changes: Record<string, () => Promise<unknown>> = {
    changeAccount: () => a.owner.handle('changeAccount', { account, headers: { 'x-account-meta-a': '1' } }),
    changeContainer: () => a.createContainer('new'),
    removeContainer: () => a.owner.handle('removeContainer', { account, container: 'empty' }),
    commit: () => a.put('y'),
    copy: () =>
      a.owner.handle('copy', { ...copy(), from: { ...CONTAINER, name: 'x' }, fromConditions: {}, isFresh: false }),
    copySnapshot: () => a.owner.handle('copySnapshot', { ...copy(), snapshotId: cluster.snapshot() }),
    changeObject: () =>
      a.owner.handle('changeObject', { ...target(), headers: {}, contentType: 'a/b', deleteAt: null }),
    remove: () => a.owner.handle('remove', target()),
    removeAll: () => a.owner.handle('removeAll', { account, doomed: [{ container: 'box', name: 'x' }] }),
    layOut: () => a.owner.handle('layOut', { ...target(), reading: 'raw', disk: null }),
  };

  it.each(Object.keys(changes))('to %s waits until the journal is synced', async (name) => {
    await a.createContainer('empty');
    const resume = a.calls.hold('sync');
    const change = changes[name]!();
    expect(await stateOf(change)).toBe('pending');
    resume();
    expect(JSON.stringify(await change)).not.toContain('refused');
  });

  it('leaves no record of its request behind, whether that has succeeded or failed', async () => {
    const { inFlight } = (a.owner as unknown as { present: { inFlight: Set<unknown> } }).present;
    a.calls.fail('appendJournal', 'no-space');
    await expect(a.put('y')).rejects.toMatchObject({ code: 'no-space' });
    expect(inFlight.size).toBe(0);
  });

  it('does not reveal a change that is not durable yet', async () => {
    const [first, second] = [await a.upload('y'), await a.upload('y', { conditions: { noneMatch: ['*'] } })];
    const resume = a.calls.hold('sync');
    const changed = Promise.all([a.owner.handle('commit', first), a.createContainer('new')]);
    await settle();
    const [read, objects, containers, retry, conflict] = [
      a.stat('y'),
      a.owner.handle('objects', { ...CONTAINER, query }),
      a.owner.handle('containers', { account, query }),
      a.owner.handle('commit', first),
      a.owner.handle('commit', second),
    ];
    expect(await Promise.all([read, objects, containers, retry, conflict].map(stateOf))).toEqual(
      Array(5).fill('pending'),
    );
    resume();
    expect(await read).toMatchObject({ upload: first.upload });
    expect(objectsIn(await objects)).toMatchObject([{ name: 'x' }, { name: 'y' }]);
    expect(containersIn(await containers)).toMatchObject([{ name: 'box' }, { name: 'new' }]);
    expect(await retry).toEqual((await changed)[0]);
    expect(await conflict).toEqual({ refused: 'unmet' });
  });
});

describe('a store failure', () => {
  beforeEach(storeAtA);

  it('of an append without space fails that change and keeps the ownership', async () => {
    a.calls.fail('appendJournal', 'no-space');
    await expect(a.put('x')).rejects.toMatchObject({ code: 'no-space' });
    expect(await a.stat('x')).toMatchObject({ upload: stored.upload });
    await a.put('y');
    expect(cluster.record.owner).toEqual({ node: 'a', epoch: 1 });
  });

  it('of a sync fails all changes in flight, and releases the index once, as unclean', async () => {
    a.calls.fail('sync');
    const states = await Promise.all([a.createContainer('one'), a.createContainer('two')].map(stateOf));
    for (const state of states) expect(state).toBe(OUTCOME_UNKNOWN);
    expect(cluster.record).toMatchObject({ owner: null, clean: false });
    expect([a.owner.owned(), a.openLogs, a.calls.count('releaseUnclean')]).toEqual([[], 0, 1]);
    expect(await a.stat('x')).toMatchObject({ upload: stored.upload });
    expect(a.takeovers.at(-1)).toEqual({ epoch: 2, clean: false });
  });

  it.each([
    ['may still take effect', ['io-error']],
    ['cannot be truncated', ['no-space', 'io-error']],
  ] as const)('of an append that %s releases the index too', async (_, codes) => {
    for (const code of codes) a.calls.fail('appendJournal', code);
    await expect(a.put('x')).rejects.toMatchObject({ code: OUTCOME_UNKNOWN, cause: { code: 'io-error' } });
    expect(cluster.record).toMatchObject({ owner: null, clean: false });
    expect(await b.stat('x')).toMatchObject({ upload: stored.upload });
  });

  it('is reported only after the registry has recorded the release, so that a retry gets a new epoch', async () => {
    const resume = a.calls.hold('releaseUnclean');
    a.calls.fail('sync');
    const change = a.createContainer('one');
    expect(await stateOf(change)).toBe('pending');
    expect([a.owner.owned(), a.openLogs], 'the failed index serves nothing while the registry is slow').toEqual([
      [],
      0,
    ]);
    resume();
    expect(await stateOf(change)).toBe(OUTCOME_UNKNOWN);
  });

  it('of a page read is an error, not a missing object', async () => {
    await a.owner.release();
    await b.owner.own();
    for (let reads = 0; reads < 2; reads++) b.calls.fail('readPage');
    await expect(b.stat('x')).rejects.toMatchObject({ code: 'io-error' });
    expect(await b.stat('x')).toMatchObject({ upload: stored.upload });
    expect(b.takeovers).toHaveLength(1);
  });
});

describe('a failed sync outside a request', () => {
  beforeEach(async () => {
    await storeAtA();
    a.renew(Number.POSITIVE_INFINITY);
  });

  /** Fails a checkpoint like the one that a long journal starts. */
  async function failCheckpoint(): Promise<void> {
    a.calls.fail('sync');
    a.owner['present']!.table.scheduleCheckpoint();
    await settle();
  }

  it.each([
    ['before', failCheckpoint],
    ['during', async () => a.calls.fail('sync')],
  ])('%s a release makes it unclean', async (_, fail) => {
    await fail();
    await a.owner.release();
    expect(cluster.record).toMatchObject({ owner: null, clean: false });
    expect([a.owner.owned(), a.openLogs]).toEqual([[], 0]);
    expect(await b.stat('x')).toMatchObject({ upload: stored.upload });
  });

  it.each([
    ['a checkpoint', failCheckpoint],
    ['the maintenance', async () => a.calls.fail('sync')],
  ])('in %s reopens the index, and the maintenance continues', async (_, fail) => {
    for (const seconds of [5, 25])
      await a.put(`expires-${seconds}`, { deleteAt: Math.floor(cluster.clock.wallMs() / 1000) + seconds });
    await fail();
    await cluster.run(4 * MAINTENANCE_MS);
    expect([a.takeovers.at(-1), a.openLogs]).toEqual([{ epoch: 2, clean: false }, 1]);
    expect((await a.owner.handle('look', { ...CONTAINER, name: null })).container?.objects).toBe(1);
  });

  it('does not make a drained node acquire the index again', async () => {
    await a.owner.stopAcquiring();
    await failCheckpoint();
    await cluster.run(MAINTENANCE_MS);
    expect(cluster.record).toMatchObject({ owner: null, clean: false });
  });
});

describe('a node that has not applied the creation of the index', () => {
  function startBehind(catchUp: () => Promise<void>, log = silentLog): OwnerNode {
    const records = () => catchUp().then(() => cluster.registry.records());
    const node = cluster.start('behind', Number.POSITIVE_INFINITY, { records, log });
    node.owner.update(null);
    return node;
  }

  it('catches up with the registry, and acquires the index', async () => {
    const node = startBehind(async () => node.owner.update(cluster.record));
    await node.createContainer();
    expect(cluster.record.owner).toEqual({ node: 'behind', epoch: 1 });
  });

  it('refuses the request as not carried out if the registry does not respond', async () => {
    const { log, lines } = memoryLog();
    const node = startBehind(() => Promise.reject(new ArchipelagoError('timeout', 'no quorum')), log);
    await expect(node.createContainer()).rejects.toMatchObject({ code: 'unavailable' });
    expect(JSON.stringify(lines)).toContain('no quorum');
    expect(cluster.record.owner).toBeNull();
  });
});

describe('a release', () => {
  it('does nothing on a node that is not the owner', async () => {
    await storeAtA();
    await b.owner.release();
    expect(b.calls.started).toEqual([]);
    expect(cluster.record.owner).toEqual({ node: 'a', epoch: 1 });
  });

  it('hands a clean index to the next owner', async () => {
    await storeAtA();
    await a.owner.release();
    expect(cluster.record).toMatchObject({ owner: null, clean: true });
    expect([a.owner.owned(), a.openLogs]).toEqual([[], 0]);
    expect(await cluster.store.readHeader(cluster.record.id), 'the first release writes a checkpoint').not.toBeNull();
    expect(await b.stat('x')).toMatchObject({ upload: stored.upload });
    expect(b.takeovers).toEqual([{ epoch: 2, clean: true }]);
  });

  it('waits for an acquisition in flight', async () => {
    const resume = a.calls.hold('takeOver');
    const change = a.createContainer();
    const released = a.owner.release();
    expect(await stateOf(released)).toBe('pending');
    resume();
    await released;
    expect(await change).toEqual({ isNew: true });
    expect(cluster.record).toMatchObject({ owner: null, clean: true });
    expect(await b.createContainer()).toEqual({ isNew: false });
  });

  it('waits for requests in flight, also for those that have not reached the journal', async () => {
    await storeAtA();
    const resume = a.calls.hold('keepSnapshot');
    const copy = a.owner.handle('copySnapshot', { ...(await a.upload('copy')), snapshotId: cluster.snapshot() });
    const released = a.owner.release();
    expect(await stateOf(released)).toBe('pending');
    expect(cluster.record.owner).not.toBeNull();
    resume();
    await released;
    expect(await b.stat('copy')).toMatchObject(await copy);
  });

  it('is proposed once when it is requested twice, and both calls wait for it', async () => {
    await storeAtA();
    const resume = a.calls.hold('release');
    const both = [a.owner.release(), a.owner.release()];
    await settle();
    expect(await Promise.all([...both, a.owner.release()].map(stateOf))).toEqual(Array(3).fill('pending'));
    resume();
    await Promise.all(both);
    expect([a.calls.count('release'), a.openLogs]).toEqual([1, 0]);
  });

  it('admits no request under the ownership that it ends', async () => {
    await storeAtA();
    const resume = a.calls.hold('release response');
    const released = a.owner.release();
    await settle();
    const read = a.stat('x');
    await b.put('x');
    expect(await stateOf(read)).toBe('pending');
    resume();
    await released;
    expect(await stateOf(read)).toBe('stale-epoch');
  });

  it('delays a new acquisition by the same node until the log is closed', async () => {
    await storeAtA();
    const resume = a.calls.hold('close');
    const released = a.owner.release();
    await settle();
    const acquired = a.owner.own();
    expect(await stateOf(acquired)).toBe('pending');
    resume();
    await released;
    expect(await acquired).toEqual({ epoch: 2 });
  });

  it('is abandoned when the ownership is lost during its checkpoint', async () => {
    await storeAtA();
    const resume = a.calls.hold('writePage');
    const released = a.owner.release();
    await settle();
    cluster.expire(a);
    resume();
    await released;
    expect([a.calls.count('release'), a.calls.count('close'), a.openLogs]).toEqual([0, 1, 0]);
    expect(cluster.record.clean).toBe(false);
  });

  it('fails with its checkpoint, and the node remains the owner', async () => {
    await storeAtA();
    a.calls.fail('writeHeader');
    await expect(a.owner.release()).rejects.toMatchObject({ code: 'io-error' });
    await a.put('y');
    expect(a.takeovers).toHaveLength(1);
    await a.owner.release();
    expect(await b.stat('y')).not.toBeNull();
  });

  it('never marks the index clean after a failed sync', async () => {
    await storeAtA();
    await a.owner.release();
    await b.owner.own();
    b.calls.fail('sync');
    const [change, released] = [b.createContainer('one'), b.owner.release()];
    expect(await Promise.all([change, released].map(stateOf))).toEqual([OUTCOME_UNKNOWN, 'resolved']);
    expect([cluster.record.owner, cluster.record.clean, b.openLogs]).toEqual([null, false, 0]);
    expect(await b.stat('x')).toMatchObject({ upload: stored.upload });
  });

  it('closes the log when the registry refuses it', async () => {
    await storeAtA();
    a.isPartitioned = true;
    cluster.expire(a);
    await expect(a.owner.release()).rejects.toMatchObject({ code: 'stale-epoch' });
    expect([cluster.record.clean, a.openLogs]).toEqual([false, 0]);
  });
});
