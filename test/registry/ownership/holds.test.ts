/** Open modes and locks, and the operations that each one excludes. */
import { describe, expect, it } from 'vitest';
import type { VolumeRecord } from '../../../src/registry/records.ts';
import { epoch, id, life, ownedDisk, type RegistryHarness } from '../harness.ts';

function disk(): RegistryHarness {
  const harness = ownedDisk();
  harness.startNode('c');
  return harness;
}

const opening = (harness: RegistryHarness, node: string, shared = false) =>
  ({ type: 'open', id: id(1), node, livenessEpoch: harness.lifeOf(node), shared }) as const;
const closing = (node: string) => ({ type: 'close', id: id(1), node }) as const;
const locking = (harness: RegistryHarness, node: string) =>
  ({ type: 'lock', id: id(1), node, livenessEpoch: harness.lifeOf(node) }) as const;
const unlocking = (node: string) => ({ type: 'unlock', id: id(1), node }) as const;
const revoking = (holder: string) => ({ type: 'revoke', id: id(1), holder }) as const;

/** Formats the hold, for example as `exclusive a`. */
function holdOf({ hold }: VolumeRecord): string {
  return hold === null ? '' : [hold.mode, ...hold.holders.map(({ node }) => node)].join(' ');
}

describe('open', () => {
  it('is exclusive, and idempotent on the same node', () => {
    const harness = disk();
    expect(holdOf(harness.do(opening(harness, 'b')))).toBe('exclusive b');
    expect(holdOf(harness.do(opening(harness, 'b')))).toBe('exclusive b');
    harness.refuse(opening(harness, 'c'), 'in-use', /open exclusively at node "b"/);
    harness.refuse(opening(harness, 'c', true), 'in-use', /exclusively/);
  });

  it('switches between exclusive and shared while no other node has the volume open', () => {
    const harness = disk();
    harness.do(opening(harness, 'b'));
    expect(holdOf(harness.do(opening(harness, 'b', true)))).toBe('shared b');
    expect(holdOf(harness.do(opening(harness, 'b')))).toBe('exclusive b');
    harness.do(opening(harness, 'b', true));
    expect(holdOf(harness.do(opening(harness, 'a', true)))).toBe('shared a b');
    harness.refuse(opening(harness, 'b'), 'in-use', /open at node "a"/);
  });

  it("follows Ganeti's order of a live migration", () => {
    const harness = disk();
    harness.do(opening(harness, 'a'));
    harness.refuse(closing('b'), 'conflict');
    harness.do(opening(harness, 'a', true));
    harness.do(opening(harness, 'b', true));
    harness.do(closing('a'));
    expect(holdOf(harness.do(opening(harness, 'b')))).toBe('exclusive b');
  });

  it('replaces a restarted or expired holder, whose hold stays on record until then', () => {
    for (const gone of ['restarted', 'expired'] as const) {
      const harness = disk();
      harness.do(opening(harness, 'a'));
      if (gone === 'restarted') harness.startNode('a');
      else harness.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
      expect(holdOf(harness.volume(id(1)))).toBe('exclusive a');
      expect(holdOf(harness.do(opening(harness, 'b')))).toBe('exclusive b');
      harness.refuse(closing('a'), 'conflict');
    }
  });

  it('is refused for snapshots', () => {
    const harness = disk();
    harness.refuse({ ...opening(harness, 'a'), id: id(2) }, 'read-only');
    harness.refuse({ ...opening(harness, 'a'), id: id(9) }, 'not-found');
    harness.refuse({ ...opening(harness, 'a'), livenessEpoch: life(7) }, 'stale-epoch');
  });
});

describe('close', () => {
  it('fails if repeated or if the volume is not open', () => {
    const harness = disk();
    harness.refuse(closing('a'), 'conflict', /not open at node "a"/);
    harness.do(opening(harness, 'a'));
    harness.refuse(closing('b'), 'conflict');
    expect(holdOf(harness.do(closing('a')))).toBe('');
    harness.refuse(closing('a'), 'conflict');
  });
});

describe('lock', () => {
  it('keeps others from opening, closing, unlocking, owning and removing', () => {
    const harness = disk();
    harness.do(locking(harness, 'a'));
    expect(holdOf(harness.do(locking(harness, 'a')))).toBe('locked a');
    expect(holdOf(harness.do(opening(harness, 'a')))).toBe('locked a');
    harness.refuse(opening(harness, 'b'), 'in-use', /locked by node "a"/);
    harness.refuse(opening(harness, 'a', true), 'in-use');
    harness.refuse(closing('a'), 'in-use');
    harness.refuse(locking(harness, 'b'), 'in-use');
    harness.refuse(unlocking('b'), 'in-use', /locked by node "a"/);
    harness.refuse({ type: 'handOver', id: id(1), epoch: epoch(1), to: 'b', toLivenessEpoch: life(1) }, 'in-use');
    harness.refuse({ type: 'remove', id: id(1), epoch: epoch(1) }, 'in-use');
    harness.release(id(1));
    harness.refuse({ type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(1) }, 'in-use');
    harness.acquire(id(1), 'a');
    expect(holdOf(harness.do(unlocking('a')))).toBe('');
    harness.refuse(unlocking('a'), 'conflict', /not locked/);
  });

  it('outlives its holder', () => {
    const harness = disk();
    harness.do(locking(harness, 'a'));
    harness.startNode('a');
    harness.refuse(opening(harness, 'b'), 'in-use');
    harness.refuse({ type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(1) }, 'in-use');
    harness.acquire(id(1), 'a');
    harness.do(unlocking('a'));
  });

  it('allows a handover to its holder', () => {
    const harness = disk();
    harness.do(locking(harness, 'b'));
    expect(harness.handOver(id(1), 'b').owner?.node).toBe('b');
    harness.refuse({ type: 'handOver', id: id(1), epoch: epoch(2), to: 'c', toLivenessEpoch: life(1) }, 'in-use');
  });

  it('is refused until other nodes have closed the volume', () => {
    const harness = disk();
    harness.do(opening(harness, 'a', true));
    harness.refuse(locking(harness, 'b'), 'in-use', /open at node "a"/);
    harness.do(closing('a'));
    harness.do(locking(harness, 'b'));
  });
});

describe('revoke', () => {
  it('fences the holder until it opens again', () => {
    const harness = disk();
    harness.do(locking(harness, 'a'));
    expect(harness.do(revoking('a'))).toMatchObject({ hold: null, fenced: ['a'], revoked: true });
    harness.refuse(revoking('a'), 'conflict', /not locked/);
    expect(harness.do(opening(harness, 'b'))).toMatchObject({ fenced: ['a'] });
    harness.do(closing('b'));
    expect(harness.do(opening(harness, 'a'))).toMatchObject({ fenced: [] });
  });

  it('also breaks an exclusive open, but not a shared one', () => {
    const harness = disk();
    harness.do(opening(harness, 'b'));
    harness.refuse(revoking('a'), 'conflict');
    expect(harness.do(revoking('b'))).toMatchObject({ hold: null, fenced: ['b'], revoked: false });
    harness.do(opening(harness, 'c', true));
    harness.refuse(revoking('c'), 'conflict');
  });

  it('keeps the owner revoked when another node’s later lock is broken', () => {
    const harness = disk();
    harness.do(locking(harness, 'a'));
    harness.do(revoking('a'));
    harness.do(locking(harness, 'b'));
    expect(harness.do(revoking('b'))).toMatchObject({ owner: { node: 'a' }, fenced: ['a', 'b'], revoked: true });
    // Node a's lease no longer covers the volume, so no node would serve it.
    harness.do({ type: 'grant', id: id(1), epoch: epoch(1), term: 1 });
    expect(harness.acquire(id(1), 'c')).toMatchObject({ record: { owner: { node: 'c' }, revoked: false } });
  });

  it('ends when the volume changes owner', () => {
    const harness = disk();
    harness.do(locking(harness, 'a'));
    harness.do(revoking('a'));
    expect(harness.handOver(id(1), 'b')).toMatchObject({ revoked: false, fenced: ['a'] });
  });
});

describe('openFirmly', () => {
  const firmly = (harness: RegistryHarness, node: string, { shared = false, sticky = false, force = false }) =>
    ({ ...opening(harness, node, shared), type: 'openFirmly', sticky, force }) as const;

  function upgraded(): RegistryHarness {
    const harness = disk();
    harness.do({ type: 'raiseLevel', level: 3 });
    return harness;
  }

  it('requires its feature level', () => {
    const harness = disk();
    harness.refuse(firmly(harness, 'a', { sticky: true }), 'conflict', /needs feature level 3/);
  });

  it('keeps a sticky hold across a restart, an expiry and a non-sticky reopen', () => {
    const harness = upgraded();
    harness.do(firmly(harness, 'a', { sticky: true }));
    harness.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    harness.refuse(opening(harness, 'b'), 'in-use', /open exclusively at node "a"/);
    harness.refuse(locking(harness, 'b'), 'in-use');
    harness.startNode('a');
    harness.do(opening(harness, 'a', true));
    harness.startNode('a');
    harness.refuse(opening(harness, 'b'), 'in-use', /open at node "a"/);
    harness.do(closing('a'));
    expect(holdOf(harness.do(opening(harness, 'b')))).toBe('exclusive b');
  });

  it('keeps its opening number until the node closes or loses the volume', () => {
    const harness = upgraded();
    const numbers = ({ hold }: VolumeRecord) => hold?.holders.map(({ opening }) => opening);
    expect(numbers(harness.do(opening(harness, 'a')))).toEqual([undefined]);
    expect(numbers(harness.do(firmly(harness, 'a', { sticky: true })))).toEqual([1]);
    harness.startNode('a');
    expect(numbers(harness.do(firmly(harness, 'a', { sticky: true, shared: true })))).toEqual([1]);
    expect(numbers(harness.do(firmly(harness, 'b', { sticky: true, shared: true })))).toEqual([1, 2]);
    harness.do(revoking('a'));
    expect(numbers(harness.do(opening(harness, 'b')))).toEqual([2]);
    expect(numbers(harness.do(locking(harness, 'b')))).toEqual([2]);
    expect(numbers(harness.do(firmly(harness, 'a', { force: true })))).toEqual([3]);
  });

  it('is released by revoke, even if shared, without affecting other holders', () => {
    const harness = upgraded();
    harness.do(firmly(harness, 'b', { shared: true, sticky: true }));
    harness.do(opening(harness, 'c', true));
    expect(harness.do(revoking('b'))).toMatchObject({
      fenced: ['b'],
      hold: { mode: 'shared', holders: [{ node: 'c' }] },
    });
    harness.refuse(revoking('c'), 'conflict');
  });

  it('is released when its node is removed', () => {
    const harness = upgraded();
    harness.do(firmly(harness, 'c', { sticky: true }));
    harness.do({ type: 'removeNode', name: 'c', peerId: 'peerc', controlAddresses: [], force: false });
    expect(holdOf(harness.volume(id(1)))).toBe('');
  });

  it('replaces any hold by force and fences the previous holders', () => {
    for (const take of ['sticky', 'shared', 'locked'] as const) {
      const harness = upgraded();
      if (take === 'locked') harness.do(locking(harness, 'a'));
      else harness.do(firmly(harness, 'a', { sticky: true, shared: take === 'shared' }));
      if (take === 'shared') harness.do(opening(harness, 'c', true));
      const opened = harness.do(firmly(harness, 'b', { force: true }));
      expect(holdOf(opened)).toBe('exclusive b');
      expect(opened).toMatchObject({ fenced: take === 'shared' ? ['a', 'c'] : ['a'], revoked: true });
      expect(harness.do(firmly(harness, 'a', { force: true }))).toMatchObject({
        fenced: take === 'shared' ? ['b', 'c'] : ['b'],
        revoked: true,
      });
    }
  });

  it('does not break a hold that it can share', () => {
    const harness = upgraded();
    harness.do(opening(harness, 'a', true));
    expect(harness.do(firmly(harness, 'b', { shared: true, force: true }))).toMatchObject({
      fenced: [],
      revoked: false,
    });
    expect(holdOf(harness.volume(id(1)))).toBe('shared a b');
    harness.do(firmly(harness, 'c', { force: true }));
    expect(harness.do(firmly(harness, 'b', { shared: true, force: true }))).toMatchObject({
      fenced: ['a', 'c'],
      revoked: true,
    });
  });
});
