/** Ownerships that end without a clean release: expiry, revocation and store failure. */
import { describe, expect, it } from 'vitest';
import { epoch, id, life, ownedDisk } from '../harness.ts';

const expiry = { type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 } as const;

describe('expireNode', () => {
  it('voids all ownerships of the node in one entry, so that the next owner fences', () => {
    const harness = ownedDisk();
    harness.create('second');
    harness.acquire(id(3), 'a');
    harness.create('other');
    harness.acquire(id(4), 'b');
    expect(harness.do(expiry)).toMatchObject({ name: 'a', livenessEpoch: 1, alive: false });
    for (const volume of [1, 3])
      expect(harness.volume(id(volume))).toMatchObject({ owner: null, clean: false, epoch: 1 });
    expect(harness.volume(id(4)).owner?.node).toBe('b');
    expect(harness.acquire(id(1), 'b')).toMatchObject({ clean: false, record: { epoch: 2 } });
  });

  it('does not affect a node that has a newer liveness epoch', () => {
    const harness = ownedDisk();
    harness.startNode('a');
    harness.acquire(id(1), 'a');
    harness.refuse(expiry, 'stale-epoch');
    harness.refuse({ ...expiry, livenessEpoch: life(3) }, 'stale-epoch');
    harness.refuse({ ...expiry, node: 'nobody' }, 'not-found');
  });

  // The leader of term 1 waited and was deposed. Its proposal reached the leader of term 2, which has renewed the
  // lease.
  it('is valid only in an entry of the term in which the leader waited', () => {
    const harness = ownedDisk();
    harness.term = 2;
    harness.refuse(expiry, 'stale-epoch', /term 1/);
    harness.do({ ...expiry, term: 2 });
  });

  it('is idempotent', () => {
    const harness = ownedDisk();
    harness.do(expiry);
    const events = harness.events.length;
    expect(harness.do(expiry).alive).toBe(false);
    expect(harness.events.length).toBe(events);
  });

  it('leaves the node’s imports until its next start', () => {
    const harness = ownedDisk();
    harness.create('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.acquire(id(3), 'a');
    harness.do(expiry);
    expect(harness.volume(id(3))).toMatchObject({ owner: null, importer: 'a' });
    harness.startNode('a');
    expect(harness.registry.byName('half')).toBeNull();
  });
});

describe('an expired node', () => {
  it('owns and acquires nothing until it has a new liveness epoch', () => {
    const harness = ownedDisk();
    harness.do(expiry);
    const acquire = { type: 'acquire', id: id(1), node: 'a', livenessEpoch: life(1), epoch: epoch(1) } as const;
    harness.refuse(acquire, 'stale-epoch', /expired/);
    harness.acquire(id(1), 'b');
    harness.refuse(
      { type: 'handOver', id: id(1), epoch: epoch(2), to: 'a', toLivenessEpoch: life(1) },
      'stale-epoch',
      /expired/,
    );
    harness.refuse({ type: 'lock', id: id(1), node: 'a', livenessEpoch: life(1) }, 'stale-epoch');
    expect(harness.do({ type: 'reviveNode', node: 'a', livenessEpoch: life(1) })).toMatchObject({
      livenessEpoch: 2,
      alive: true,
    });
    harness.refuse(acquire, 'stale-epoch');
    harness.handOver(id(1), 'a');
  });

  it('is revived once, and only when it has expired', () => {
    const harness = ownedDisk();
    const revive = { type: 'reviveNode', node: 'a', livenessEpoch: life(1) } as const;
    harness.refuse(revive, 'conflict');
    harness.do(expiry);
    harness.do(revive);
    harness.refuse(revive, 'stale-epoch');
    expect(harness.lifeOf('a')).toBe(2);
  });

  it('also becomes alive by restarting', () => {
    const harness = ownedDisk();
    harness.do(expiry);
    expect(harness.startNode('a')).toBe(2);
    harness.acquire(id(1), 'a');
  });
});

describe('releaseUnclean', () => {
  it('releases the volume, and the next owner must fence', () => {
    const harness = ownedDisk();
    harness.do({ type: 'releaseUnclean', id: id(1), epoch: epoch(1) });
    expect(harness.volume(id(1))).toMatchObject({ owner: null, clean: false });
    expect(harness.acquire(id(1), 'a')).toMatchObject({ clean: false, record: { epoch: 2 } });
    harness.refuse({ type: 'releaseUnclean', id: id(1), epoch: epoch(1) }, 'stale-epoch');
  });
});

describe('grant', () => {
  const locked = () => {
    const harness = ownedDisk();
    harness.do({ type: 'lock', id: id(1), node: 'a', livenessEpoch: life(1) });
    return harness;
  };
  const grant = { type: 'grant', id: id(1), epoch: epoch(1), term: 1 } as const;

  it('ends only an ownership whose lock was broken', () => {
    const harness = locked();
    harness.refuse(grant, 'stale-epoch');
    harness.do({ type: 'revoke', id: id(1), holder: 'a' });
    expect(harness.volume(id(1))).toMatchObject({ owner: { node: 'a' }, revoked: true });
    harness.term = 2;
    harness.refuse(grant, 'stale-epoch', /term 1/);
    harness.do({ ...grant, term: 2 });
    expect(harness.volume(id(1))).toMatchObject({ owner: null, revoked: false, clean: false });
  });

  it('is not needed if the owner has given up the volume', () => {
    const harness = locked();
    harness.do({ type: 'revoke', id: id(1), holder: 'a' });
    harness.release(id(1));
    expect(harness.volume(id(1))).toMatchObject({ owner: null, revoked: false, clean: true });
    harness.acquire(id(1), 'b');
    harness.refuse(grant, 'stale-epoch');
  });

  it('is not needed if the lock holder was not the owner', () => {
    const harness = ownedDisk();
    harness.do({ type: 'lock', id: id(1), node: 'b', livenessEpoch: life(1) });
    expect(harness.do({ type: 'revoke', id: id(1), holder: 'b' })).toMatchObject({
      owner: { node: 'a' },
      revoked: false,
      fenced: ['b'],
    });
  });
});
