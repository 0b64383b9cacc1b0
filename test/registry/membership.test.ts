/** Membership commands and their errors: joining, removal, and the volumes of a removed node. */
import { describe, expect, it } from 'vitest';
import type { Command } from '../../src/registry/commands.ts';
import { epoch, hashOf, id, life, ownedDisk, Story } from './story.ts';

const HOUR_MS = 3_600_000;
const EXPIRES_MS = 1_000_000 + HOUR_MS;

const invitation = (name: string, expiresAtMs = EXPIRES_MS, nowMs = 1_000_000) =>
  ({ type: 'invite', invitation: { id: name, secretHash: hashOf(name), expiresAtMs }, nowMs }) as const;

const joining = (name: string, fields: Partial<Extract<Command, { type: 'redeem' }>> = {}) =>
  ({
    type: 'redeem',
    invitationId: 'first',
    secretHash: hashOf('first'),
    nowMs: 1_000_001,
    name,
    peerId: `peer${name}`,
    controlAddresses: [`/dns4/${name}/tcp/1`],
    dataAddresses: [`/dns4/${name}/tcp/2`],
    version: '1.0.0',
    ...fields,
  }) as const;

const removal = (name: string, force = false) =>
  ({ type: 'removeNode', name, peerId: `peer${name}`, controlAddresses: [], force }) as const;

function invited(): Story {
  const story = ownedDisk();
  story.do(invitation('first'));
  return story;
}

describe('invite', () => {
  it('opens an invitation until it expires, and drops expired ones', () => {
    const story = invited();
    expect(story.registry.openInvitations(EXPIRES_MS - 1)).toEqual([
      { id: 'first', secretHash: hashOf('first'), expiresAtMs: EXPIRES_MS },
    ]);
    expect(story.registry.openInvitations(EXPIRES_MS)).toEqual([]);
    expect(story.stored.has('i/first')).toBe(true);
    story.do(invitation('second', EXPIRES_MS + 1, EXPIRES_MS));
    expect([...story.stored.keys()].filter((key) => key.startsWith('i/'))).toEqual(['i/second']);
    expect(story.reload().openInvitations(0)).toEqual(story.registry.openInvitations(0));
  });

  it('is idempotent, and refuses the id of another invitation', () => {
    const story = invited();
    story.do(invitation('first'));
    expect(story.registry.openInvitations(0)).toHaveLength(1);
    story.refuse(
      { ...invitation('first'), invitation: { id: 'first', secretHash: hashOf('x'), expiresAtMs: EXPIRES_MS } },
      'exists',
    );
  });

  it('can be revoked, after which no node can join with it', () => {
    const story = new Story();
    story.startNode('a', { version: '0.3.0' });
    story.do({ type: 'raiseLevel', level: 3 });
    story.do(invitation('first'));
    story.do({ type: 'revokeInvitation', invitationId: 'first' });
    story.refuse(joining('n4'), 'forbidden', /was used, or has expired/);
    story.refuse({ type: 'revokeInvitation', invitationId: 'first' }, 'not-found');
    expect(story.reload().openInvitations(0)).toEqual([]);
  });

  it('refuses malformed, already expired and too many invitations', () => {
    const story = new Story();
    story.refuse(invitation('a/b'), 'invalid-argument');
    story.refuse(
      { ...invitation('a'), invitation: { id: 'a', secretHash: 'abc', expiresAtMs: EXPIRES_MS } },
      'invalid-argument',
    );
    story.refuse(invitation('a', 1_000_000), 'invalid-argument', /expired/);
    for (let number = 0; number < 32; number++) story.do(invitation(`i${number}`));
    story.refuse(invitation('more'), 'conflict', /32 invitations are open/);
    story.do(invitation('later', EXPIRES_MS * 2, EXPIRES_MS));
  });
});

describe('redeem', () => {
  it('adds a node that has never started, and consumes the invitation', () => {
    const story = invited();
    const node = {
      name: 'c',
      peerId: 'peerc',
      controlAddresses: ['/dns4/c/tcp/1'],
      dataAddresses: ['/dns4/c/tcp/2'],
      livenessEpoch: 0,
      alive: false,
      version: '1.0.0',
    };
    expect(story.do(joining('c'))).toEqual(node);
    expect(story.registry.node('c')).toEqual(node);
    expect(story.registry.openInvitations(0)).toEqual([]);
    expect(story.startNode('c')).toBe(1);
    story.refuse(joining('d'), 'forbidden', /was used/);
  });

  it('is idempotent for the same node until it starts, and updates its addresses', () => {
    const story = invited();
    story.do(joining('c'));
    // The reply was lost, and the second attempt chose other ports.
    expect(story.do(joining('c', { controlAddresses: ['/dns4/c/tcp/9'] }))).toMatchObject({
      controlAddresses: ['/dns4/c/tcp/9'],
      livenessEpoch: 0,
    });
    story.startNode('c');
    story.refuse(joining('c'), 'exists', /there is a node "c"/);
  });

  it('refuses a wrong secret, an unknown invitation, and one that has expired', () => {
    const story = invited();
    story.refuse(joining('c', { secretHash: hashOf('guess') }), 'forbidden', /no such invitation/);
    story.refuse(joining('c', { invitationId: 'other' }), 'forbidden', /no such invitation/);
    story.refuse(joining('c', { nowMs: EXPIRES_MS }), 'forbidden', /has expired/);
    story.refuse(joining('c', { secretHash: 'x' }), 'invalid-argument');
    story.do(joining('c', { nowMs: EXPIRES_MS - 1 }));
  });

  it('refuses a name or identity that is in use, and leaves the invitation open', () => {
    const story = invited();
    story.refuse(joining('a', { peerId: 'peerx' }), 'exists', /there is a node "a"/);
    story.refuse(joining('c', { peerId: 'peera' }), 'exists', /belongs to node "a"/);
    story.refuse(joining('c d'), 'invalid-argument');
    expect(story.registry.openInvitations(0)).toHaveLength(1);
  });

  it('never accepts a removed name or identity again', () => {
    const story = invited();
    story.startNode('c');
    story.do(removal('c'));
    story.refuse(joining('c', { peerId: 'peernew' }), 'removed', /its name is not used again/);
    story.refuse(joining('d', { peerId: 'peerc' }), 'removed', /belonged to node "c"/);
    story.do(joining('d'));
  });
});

describe('removeNode', () => {
  it('removes a node permanently and notifies listeners', () => {
    const story = ownedDisk();
    story.events.length = 0;
    expect(story.do(removal('b'))).toEqual({ name: 'b', peerId: 'peerb', controlAddresses: ['/dns4/b/tcp/1'] });
    expect(story.events).toEqual([{ kind: 'nodeRemoved', name: 'b' }]);
    expect(story.registry.nodes().map(({ name }) => name)).toEqual(['a']);
    expect([...story.stored.keys()].sort()).toEqual(['c', 'n/a', 'r/b', 'v/0000000000000001', 'v/0000000000000002']);
    expect(story.reload().removedNodes()).toEqual(story.registry.removedNodes());
    // Its start was in flight, or it restarts unaware of the removal.
    const start = {
      type: 'startNode',
      name: 'b',
      peerId: 'peerb',
      controlAddresses: [],
      dataAddresses: [],
      version: '1',
    } as const;
    story.refuse(start, 'removed');
    story.refuse({ ...start, name: 'z' }, 'removed', /belonged to node "b"/);
    story.refuse({ type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(1) }, 'not-found');
  });

  it('is refused while the node owns a volume, even one acquired after a drain', () => {
    const story = ownedDisk();
    story.refuse(removal('a'), 'in-use', /holds 1 volume$/);
    story.handOver(id(1), 'b');
    story.do(removal('a'));
    expect(story.volume(id(1))).toMatchObject({ owner: { node: 'b', epoch: 2 } });
  });

  it('is refused, even with force, until a node that owns volumes has expired', () => {
    const story = ownedDisk();
    story.refuse(removal('a', true), 'in-use', /its lease is not over/);
    story.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    story.do(removal('a'));
    expect(story.acquire(id(1), 'b')).toMatchObject({ clean: false, record: { epoch: 2 } });
  });

  it('with force leaves an expired node’s volumes unowned and unclean, and removes its imports', () => {
    const story = ownedDisk();
    story.create('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    story.refuse(removal('a'), 'in-use', /holds 2 volumes/);
    story.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    story.refuse(removal('a'), 'in-use', /holds 1 volume/);
    story.do(removal('a', true));
    expect(story.volume(id(1))).toMatchObject({ owner: null, epoch: 1, clean: false });
    expect(story.registry.byName('half')).toBeNull();
    expect(story.acquire(id(1), 'b')).toMatchObject({ clean: false, record: { epoch: 2 } });
  });

  it('is idempotent, whatever the arguments of the second call', () => {
    const story = ownedDisk();
    const removed = story.do(removal('b'));
    expect(story.do({ ...removal('b', true), peerId: 'other' })).toEqual(removed);
  });

  it('removes a bootstrap member that never started, using the caller’s identity data', () => {
    const story = ownedDisk();
    const gone = {
      type: 'removeNode',
      name: 'c',
      peerId: 'peerc',
      controlAddresses: ['/dns4/c/tcp/7'],
      force: false,
    } as const;
    expect(story.do(gone)).toEqual({ name: 'c', peerId: 'peerc', controlAddresses: ['/dns4/c/tcp/7'] });
    const start = {
      type: 'startNode',
      name: 'c',
      peerId: 'peerc',
      controlAddresses: [],
      dataAddresses: [],
      version: '1',
    } as const;
    story.refuse(start, 'removed');
  });

  it('refuses the last node and invalid names', () => {
    const story = ownedDisk();
    story.do(removal('b'));
    story.refuse(removal('a', true), 'conflict', /the last one/);
    story.refuse(removal('b c'), 'invalid-argument');
  });

  it('rejects as corrupt a state in which a node is both a member and removed', () => {
    const story = ownedDisk();
    const node = story.stored.get('n/b');
    story.do(removal('b'));
    story.stored.set('n/b', node ?? Buffer.of());
    expect(() => story.reload()).toThrow(
      expect.objectContaining({ code: 'corrupt', message: expect.stringContaining('node b') }),
    );
  });
});
