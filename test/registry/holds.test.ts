/** Open modes and locks, and the operations that each one excludes. */
import { describe, expect, it } from 'vitest';
import type { VolumeRecord } from '../../src/registry/records.ts';
import { epoch, id, life, ownedDisk, type Story } from './story.ts';

function disk(): Story {
  const story = ownedDisk();
  story.startNode('c');
  return story;
}

const opening = (story: Story, node: string, shared = false) =>
  ({ type: 'open', id: id(1), node, livenessEpoch: story.lifeOf(node), shared }) as const;
const closing = (node: string) => ({ type: 'close', id: id(1), node }) as const;
const locking = (story: Story, node: string) =>
  ({ type: 'lock', id: id(1), node, livenessEpoch: story.lifeOf(node) }) as const;
const unlocking = (node: string) => ({ type: 'unlock', id: id(1), node }) as const;
const revoking = (holder: string) => ({ type: 'revoke', id: id(1), holder }) as const;

/** Formats the hold, for example as `exclusive a`. */
function holdOf({ hold }: VolumeRecord): string {
  return hold === null ? '' : [hold.mode, ...hold.holders.map(({ node }) => node)].join(' ');
}

describe('open', () => {
  it('is exclusive, and idempotent on the same node', () => {
    const story = disk();
    expect(holdOf(story.do(opening(story, 'b')))).toBe('exclusive b');
    expect(holdOf(story.do(opening(story, 'b')))).toBe('exclusive b');
    story.refuse(opening(story, 'c'), 'in-use', /open exclusively at node "b"/);
    story.refuse(opening(story, 'c', true), 'in-use', /exclusively/);
  });

  it('switches between exclusive and shared while no other node has the volume open', () => {
    const story = disk();
    story.do(opening(story, 'b'));
    expect(holdOf(story.do(opening(story, 'b', true)))).toBe('shared b');
    expect(holdOf(story.do(opening(story, 'b')))).toBe('exclusive b');
    story.do(opening(story, 'b', true));
    expect(holdOf(story.do(opening(story, 'a', true)))).toBe('shared a b');
    story.refuse(opening(story, 'b'), 'in-use', /open at node "a"/);
  });

  it("follows Ganeti's order of a live migration", () => {
    const story = disk();
    story.do(opening(story, 'a'));
    story.refuse(closing('b'), 'conflict');
    story.do(opening(story, 'a', true));
    story.do(opening(story, 'b', true));
    story.do(closing('a'));
    expect(holdOf(story.do(opening(story, 'b')))).toBe('exclusive b');
  });

  it('replaces a restarted or expired holder, whose hold stays on record until then', () => {
    for (const gone of ['restarted', 'expired'] as const) {
      const story = disk();
      story.do(opening(story, 'a'));
      if (gone === 'restarted') story.startNode('a');
      else story.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
      expect(holdOf(story.volume(id(1)))).toBe('exclusive a');
      expect(holdOf(story.do(opening(story, 'b')))).toBe('exclusive b');
      story.refuse(closing('a'), 'conflict');
    }
  });

  it('is refused for snapshots', () => {
    const story = disk();
    story.refuse({ ...opening(story, 'a'), id: id(2) }, 'read-only');
    story.refuse({ ...opening(story, 'a'), id: id(9) }, 'not-found');
    story.refuse({ ...opening(story, 'a'), livenessEpoch: life(7) }, 'stale-epoch');
  });
});

describe('close', () => {
  it('fails if repeated or if the volume is not open', () => {
    const story = disk();
    story.refuse(closing('a'), 'conflict', /not open at node "a"/);
    story.do(opening(story, 'a'));
    story.refuse(closing('b'), 'conflict');
    expect(holdOf(story.do(closing('a')))).toBe('');
    story.refuse(closing('a'), 'conflict');
  });
});

describe('lock', () => {
  it('keeps others from opening, closing, unlocking, owning and removing', () => {
    const story = disk();
    story.do(locking(story, 'a'));
    expect(holdOf(story.do(locking(story, 'a')))).toBe('locked a');
    expect(holdOf(story.do(opening(story, 'a')))).toBe('locked a');
    story.refuse(opening(story, 'b'), 'in-use', /locked by node "a"/);
    story.refuse(opening(story, 'a', true), 'in-use');
    story.refuse(closing('a'), 'in-use');
    story.refuse(locking(story, 'b'), 'in-use');
    story.refuse(unlocking('b'), 'in-use', /locked by node "a"/);
    story.refuse({ type: 'handOver', id: id(1), epoch: epoch(1), to: 'b', toLivenessEpoch: life(1) }, 'in-use');
    story.refuse({ type: 'remove', id: id(1), epoch: epoch(1) }, 'in-use');
    story.release(id(1));
    story.refuse({ type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(1) }, 'in-use');
    story.acquire(id(1), 'a');
    expect(holdOf(story.do(unlocking('a')))).toBe('');
    story.refuse(unlocking('a'), 'conflict', /not locked/);
  });

  it('outlives its holder', () => {
    const story = disk();
    story.do(locking(story, 'a'));
    story.startNode('a');
    story.refuse(opening(story, 'b'), 'in-use');
    story.refuse({ type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(1) }, 'in-use');
    story.acquire(id(1), 'a');
    story.do(unlocking('a'));
  });

  it('allows a handover to its holder', () => {
    const story = disk();
    story.do(locking(story, 'b'));
    expect(story.handOver(id(1), 'b').owner?.node).toBe('b');
    story.refuse({ type: 'handOver', id: id(1), epoch: epoch(2), to: 'c', toLivenessEpoch: life(1) }, 'in-use');
  });

  it('is refused until other nodes have closed the volume', () => {
    const story = disk();
    story.do(opening(story, 'a', true));
    story.refuse(locking(story, 'b'), 'in-use', /open at node "a"/);
    story.do(closing('a'));
    story.do(locking(story, 'b'));
  });
});

describe('revoke', () => {
  it('fences the holder until it opens again', () => {
    const story = disk();
    story.do(locking(story, 'a'));
    expect(story.do(revoking('a'))).toMatchObject({ hold: null, fenced: ['a'], revoked: true });
    story.refuse(revoking('a'), 'conflict', /not locked/);
    expect(story.do(opening(story, 'b'))).toMatchObject({ fenced: ['a'] });
    story.do(closing('b'));
    expect(story.do(opening(story, 'a'))).toMatchObject({ fenced: [] });
  });

  it('also breaks an exclusive open, but not a shared one', () => {
    const story = disk();
    story.do(opening(story, 'b'));
    story.refuse(revoking('a'), 'conflict');
    expect(story.do(revoking('b'))).toMatchObject({ hold: null, fenced: ['b'], revoked: false });
    story.do(opening(story, 'c', true));
    story.refuse(revoking('c'), 'conflict');
  });

  it('keeps the owner revoked when another node’s later lock is broken', () => {
    const story = disk();
    story.do(locking(story, 'a'));
    story.do(revoking('a'));
    story.do(locking(story, 'b'));
    expect(story.do(revoking('b'))).toMatchObject({ owner: { node: 'a' }, fenced: ['a', 'b'], revoked: true });
    // Node a's lease no longer covers the volume, so no node would serve it.
    story.do({ type: 'grant', id: id(1), epoch: epoch(1), term: 1 });
    expect(story.acquire(id(1), 'c')).toMatchObject({ record: { owner: { node: 'c' }, revoked: false } });
  });

  it('ends when the volume changes owner', () => {
    const story = disk();
    story.do(locking(story, 'a'));
    story.do(revoking('a'));
    expect(story.handOver(id(1), 'b')).toMatchObject({ revoked: false, fenced: ['a'] });
  });
});

describe('openFirmly', () => {
  const firmly = (story: Story, node: string, { shared = false, sticky = false, force = false }) =>
    ({ ...opening(story, node, shared), type: 'openFirmly', sticky, force }) as const;

  function upgraded(): Story {
    const story = disk();
    story.do({ type: 'raiseLevel', level: 3 });
    return story;
  }

  it('requires its feature level', () => {
    const story = disk();
    story.refuse(firmly(story, 'a', { sticky: true }), 'conflict', /needs feature level 3/);
  });

  it('keeps a sticky hold across a restart, an expiry and a non-sticky reopen', () => {
    const story = upgraded();
    story.do(firmly(story, 'a', { sticky: true }));
    story.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    story.refuse(opening(story, 'b'), 'in-use', /open exclusively at node "a"/);
    story.refuse(locking(story, 'b'), 'in-use');
    story.startNode('a');
    story.do(opening(story, 'a', true));
    story.startNode('a');
    story.refuse(opening(story, 'b'), 'in-use', /open at node "a"/);
    story.do(closing('a'));
    expect(holdOf(story.do(opening(story, 'b')))).toBe('exclusive b');
  });

  it('keeps its opening number until the node closes or loses the volume', () => {
    const story = upgraded();
    const numbers = ({ hold }: VolumeRecord) => hold?.holders.map(({ opening }) => opening);
    expect(numbers(story.do(opening(story, 'a')))).toEqual([undefined]);
    expect(numbers(story.do(firmly(story, 'a', { sticky: true })))).toEqual([1]);
    story.startNode('a');
    expect(numbers(story.do(firmly(story, 'a', { sticky: true, shared: true })))).toEqual([1]);
    expect(numbers(story.do(firmly(story, 'b', { sticky: true, shared: true })))).toEqual([1, 2]);
    story.do(revoking('a'));
    expect(numbers(story.do(opening(story, 'b')))).toEqual([2]);
    expect(numbers(story.do(locking(story, 'b')))).toEqual([2]);
    expect(numbers(story.do(firmly(story, 'a', { force: true })))).toEqual([3]);
  });

  it('is released by revoke, even if shared, without affecting other holders', () => {
    const story = upgraded();
    story.do(firmly(story, 'b', { shared: true, sticky: true }));
    story.do(opening(story, 'c', true));
    expect(story.do(revoking('b'))).toMatchObject({
      fenced: ['b'],
      hold: { mode: 'shared', holders: [{ node: 'c' }] },
    });
    story.refuse(revoking('c'), 'conflict');
  });

  it('is released when its node is removed', () => {
    const story = upgraded();
    story.do(firmly(story, 'c', { sticky: true }));
    story.do({ type: 'removeNode', name: 'c', peerId: 'peerc', controlAddresses: [], force: false });
    expect(holdOf(story.volume(id(1)))).toBe('');
  });

  it('replaces any hold by force and fences the previous holders', () => {
    for (const take of ['sticky', 'shared', 'locked'] as const) {
      const story = upgraded();
      if (take === 'locked') story.do(locking(story, 'a'));
      else story.do(firmly(story, 'a', { sticky: true, shared: take === 'shared' }));
      if (take === 'shared') story.do(opening(story, 'c', true));
      const opened = story.do(firmly(story, 'b', { force: true }));
      expect(holdOf(opened)).toBe('exclusive b');
      expect(opened).toMatchObject({ fenced: take === 'shared' ? ['a', 'c'] : ['a'], revoked: true });
      expect(story.do(firmly(story, 'a', { force: true }))).toMatchObject({
        fenced: take === 'shared' ? ['b', 'c'] : ['b'],
        revoked: true,
      });
    }
  });

  it('does not break a hold that it can share', () => {
    const story = upgraded();
    story.do(opening(story, 'a', true));
    expect(story.do(firmly(story, 'b', { shared: true, force: true }))).toMatchObject({ fenced: [], revoked: false });
    expect(holdOf(story.volume(id(1)))).toBe('shared a b');
    story.do(firmly(story, 'c', { force: true }));
    expect(story.do(firmly(story, 'b', { shared: true, force: true }))).toMatchObject({
      fenced: ['a', 'c'],
      revoked: true,
    });
  });
});
