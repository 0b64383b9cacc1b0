/** Membership commands and their errors: joining, removal, and the volumes of a removed node. */
import { describe, expect, it } from 'vitest';
import type { Command } from '../../../src/registry/commands.ts';
import { epoch, hashOf, id, life, ownedDisk, RegistryHarness } from '../harness.ts';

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

function invited(): RegistryHarness {
  const harness = ownedDisk();
  harness.do(invitation('first'));
  return harness;
}

describe('invite', () => {
  it('opens an invitation until it expires, and drops expired ones', () => {
    const harness = invited();
    expect(harness.registry.openInvitations(EXPIRES_MS - 1)).toEqual([
      { id: 'first', secretHash: hashOf('first'), expiresAtMs: EXPIRES_MS },
    ]);
    expect(harness.registry.openInvitations(EXPIRES_MS)).toEqual([]);
    expect(harness.stored.has('i/first')).toBe(true);
    harness.do(invitation('second', EXPIRES_MS + 1, EXPIRES_MS));
    expect([...harness.stored.keys()].filter((key) => key.startsWith('i/'))).toEqual(['i/second']);
    expect(harness.reload().openInvitations(0)).toEqual(harness.registry.openInvitations(0));
  });

  it('is idempotent, and refuses the id of another invitation', () => {
    const harness = invited();
    harness.do(invitation('first'));
    expect(harness.registry.openInvitations(0)).toHaveLength(1);
    harness.refuse(
      { ...invitation('first'), invitation: { id: 'first', secretHash: hashOf('x'), expiresAtMs: EXPIRES_MS } },
      'exists',
    );
  });

  it('can be revoked, after which no node can join with it', () => {
    const harness = new RegistryHarness();
    harness.startNode('a', { version: '0.3.0' });
    harness.do({ type: 'raiseLevel', level: 3 });
    harness.do(invitation('first'));
    harness.do({ type: 'revokeInvitation', invitationId: 'first' });
    harness.refuse(joining('n4'), 'forbidden', /was used, or has expired/);
    harness.refuse({ type: 'revokeInvitation', invitationId: 'first' }, 'not-found');
    expect(harness.reload().openInvitations(0)).toEqual([]);
  });

  it('refuses malformed, already expired and too many invitations', () => {
    const harness = new RegistryHarness();
    harness.refuse(invitation('a/b'), 'invalid-argument');
    harness.refuse(
      { ...invitation('a'), invitation: { id: 'a', secretHash: 'abc', expiresAtMs: EXPIRES_MS } },
      'invalid-argument',
    );
    harness.refuse(invitation('a', 1_000_000), 'invalid-argument', /expired/);
    for (let number = 0; number < 32; number++) harness.do(invitation(`i${number}`));
    harness.refuse(invitation('more'), 'conflict', /32 invitations are open/);
    harness.do(invitation('later', EXPIRES_MS * 2, EXPIRES_MS));
  });
});

describe('redeem', () => {
  it('adds a node that has never started, and consumes the invitation', () => {
    const harness = invited();
    const node = {
      name: 'c',
      peerId: 'peerc',
      controlAddresses: ['/dns4/c/tcp/1'],
      dataAddresses: ['/dns4/c/tcp/2'],
      livenessEpoch: 0,
      alive: false,
      version: '1.0.0',
    };
    expect(harness.do(joining('c'))).toEqual(node);
    expect(harness.registry.node('c')).toEqual(node);
    expect(harness.registry.openInvitations(0)).toEqual([]);
    expect(harness.startNode('c')).toBe(1);
    harness.refuse(joining('d'), 'forbidden', /was used/);
  });

  it('is idempotent for the same node until it starts, and updates its addresses', () => {
    const harness = invited();
    harness.do(joining('c'));
    // The reply was lost, and the second attempt chose other ports.
    expect(harness.do(joining('c', { controlAddresses: ['/dns4/c/tcp/9'] }))).toMatchObject({
      controlAddresses: ['/dns4/c/tcp/9'],
      livenessEpoch: 0,
    });
    harness.startNode('c');
    harness.refuse(joining('c'), 'exists', /there is a node "c"/);
  });

  it('refuses a wrong secret, an unknown invitation, and one that has expired', () => {
    const harness = invited();
    harness.refuse(joining('c', { secretHash: hashOf('guess') }), 'forbidden', /no such invitation/);
    harness.refuse(joining('c', { invitationId: 'other' }), 'forbidden', /no such invitation/);
    harness.refuse(joining('c', { nowMs: EXPIRES_MS }), 'forbidden', /has expired/);
    harness.refuse(joining('c', { secretHash: 'x' }), 'invalid-argument');
    harness.do(joining('c', { nowMs: EXPIRES_MS - 1 }));
  });

  it('refuses a name or identity that is in use, and leaves the invitation open', () => {
    const harness = invited();
    harness.refuse(joining('a', { peerId: 'peerx' }), 'exists', /there is a node "a"/);
    harness.refuse(joining('c', { peerId: 'peera' }), 'exists', /belongs to node "a"/);
    harness.refuse(joining('c d'), 'invalid-argument');
    expect(harness.registry.openInvitations(0)).toHaveLength(1);
  });

  it('never accepts a removed name or identity again', () => {
    const harness = invited();
    harness.startNode('c');
    harness.do(removal('c'));
    harness.refuse(joining('c', { peerId: 'peernew' }), 'removed', /its name is not used again/);
    harness.refuse(joining('d', { peerId: 'peerc' }), 'removed', /belonged to node "c"/);
    harness.do(joining('d'));
  });
});

describe('removeNode', () => {
  it('removes a node permanently and notifies listeners', () => {
    const harness = ownedDisk();
    harness.events.length = 0;
    expect(harness.do(removal('b'))).toEqual({ name: 'b', peerId: 'peerb', controlAddresses: ['/dns4/b/tcp/1'] });
    expect(harness.events).toEqual([{ kind: 'nodeRemoved', name: 'b' }]);
    expect(harness.registry.nodes().map(({ name }) => name)).toEqual(['a']);
    expect([...harness.stored.keys()].sort()).toEqual(['c', 'n/a', 'r/b', 'v/0000000000000001', 'v/0000000000000002']);
    expect(harness.reload().removedNodes()).toEqual(harness.registry.removedNodes());
    // Its start was in flight, or it restarts unaware of the removal.
    const start = {
      type: 'startNode',
      name: 'b',
      peerId: 'peerb',
      controlAddresses: [],
      dataAddresses: [],
      version: '1',
    } as const;
    harness.refuse(start, 'removed');
    harness.refuse({ ...start, name: 'z' }, 'removed', /belonged to node "b"/);
    harness.refuse({ type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(1) }, 'not-found');
  });

  it('is refused while the node owns a volume, even one acquired after a drain', () => {
    const harness = ownedDisk();
    harness.refuse(removal('a'), 'in-use', /holds 1 volume$/);
    harness.handOver(id(1), 'b');
    harness.do(removal('a'));
    expect(harness.volume(id(1))).toMatchObject({ owner: { node: 'b', epoch: 2 } });
  });

  it('is refused, even with force, until a node that owns volumes has expired', () => {
    const harness = ownedDisk();
    harness.refuse(removal('a', true), 'in-use', /its lease is not over/);
    harness.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    harness.do(removal('a'));
    expect(harness.acquire(id(1), 'b')).toMatchObject({ clean: false, record: { epoch: 2 } });
  });

  it('with force leaves an expired node’s volumes unowned and unclean, and removes its imports', () => {
    const harness = ownedDisk();
    harness.create('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.refuse(removal('a'), 'in-use', /holds 2 volumes/);
    harness.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    harness.refuse(removal('a'), 'in-use', /holds 1 volume/);
    harness.do(removal('a', true));
    expect(harness.volume(id(1))).toMatchObject({ owner: null, epoch: 1, clean: false });
    expect(harness.registry.byName('half')).toBeNull();
    expect(harness.acquire(id(1), 'b')).toMatchObject({ clean: false, record: { epoch: 2 } });
  });

  it('is idempotent, whatever the arguments of the second call', () => {
    const harness = ownedDisk();
    const removed = harness.do(removal('b'));
    expect(harness.do({ ...removal('b', true), peerId: 'other' })).toEqual(removed);
  });

  it('removes a bootstrap member that never started, using the caller’s identity data', () => {
    const harness = ownedDisk();
    const gone = {
      type: 'removeNode',
      name: 'c',
      peerId: 'peerc',
      controlAddresses: ['/dns4/c/tcp/7'],
      force: false,
    } as const;
    expect(harness.do(gone)).toEqual({ name: 'c', peerId: 'peerc', controlAddresses: ['/dns4/c/tcp/7'] });
    const start = {
      type: 'startNode',
      name: 'c',
      peerId: 'peerc',
      controlAddresses: [],
      dataAddresses: [],
      version: '1',
    } as const;
    harness.refuse(start, 'removed');
  });

  it('refuses the last node and invalid names', () => {
    const harness = ownedDisk();
    harness.do(removal('b'));
    harness.refuse(removal('a', true), 'conflict', /the last one/);
    harness.refuse(removal('b c'), 'invalid-argument');
  });

  it('rejects as corrupt a state in which a node is both a member and removed', () => {
    const harness = ownedDisk();
    const node = harness.stored.get('n/b');
    harness.do(removal('b'));
    harness.stored.set('n/b', node ?? Buffer.of());
    expect(() => harness.reload()).toThrow(
      expect.objectContaining({ code: 'corrupt', message: expect.stringContaining('node b') }),
    );
  });
});
