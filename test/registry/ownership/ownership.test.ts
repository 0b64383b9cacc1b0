/** Ownership commands and their errors: owners, epochs, and entries that commit late. */
import { describe, expect, it } from 'vitest';
import type { ErrorCode } from '../../../src/base/index.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import type { Command } from '../../../src/registry/commands.ts';
import { epoch, GIB, generation, id, life, MIB, NOON, ownedDisk, RegistryHarness } from '../harness.ts';

const ROOT = { generation: generation(3), sequence: 7, checksum: 0xdead_beef, blocks: 256 };

describe('startNode', () => {
  it('increments the liveness epoch and updates addresses and version', () => {
    const harness = new RegistryHarness();
    expect(harness.startNode('a')).toBe(1);
    const start = {
      type: 'startNode',
      name: 'a',
      peerId: 'peera',
      controlAddresses: ['/ip4/1/tcp/9'],
      dataAddresses: [],
      version: '1.1.0',
    } as const;
    expect(harness.do(start)).toEqual({
      name: 'a',
      peerId: 'peera',
      controlAddresses: ['/ip4/1/tcp/9'],
      dataAddresses: [],
      livenessEpoch: 2,
      alive: true,
      version: '1.1.0',
    });
    expect(harness.startNode('b')).toBe(1);
    expect(harness.registry.nodes().map(({ name }) => name)).toEqual(['a', 'b']);
  });

  it('leaves the node’s volumes unowned and unclean at the same epoch, and no others', () => {
    const harness = ownedDisk();
    harness.create('other');
    harness.acquire(id(3), 'b');
    harness.startNode('a');
    expect(harness.volume(id(1))).toMatchObject({ owner: null, epoch: 1, clean: false });
    expect(harness.volume(id(3))).toMatchObject({ owner: { node: 'b', epoch: 1 } });
    // The result shows the next owner that it must fence.
    expect(harness.acquire(id(1), 'b')).toMatchObject({ clean: false, record: { epoch: 2 } });
  });

  it('removes the imports of the node, and frees their names', () => {
    const harness = ownedDisk();
    harness.create('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.create('whole', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.create('elsewhere', { importer: { node: 'b', livenessEpoch: life(1) } });
    harness.acquire(id(3), 'a');
    harness.do({ type: 'finishImport', id: id(4) });
    harness.startNode('a');
    expect([...harness.registry.volumes()].map(({ name }) => name)).toEqual(['base', 'disk', 'elsewhere', 'whole']);
    expect(harness.create('half').id).toBe(6);
  });

  it('refuses another identity under an existing name, and the node keeps its volumes', () => {
    const harness = ownedDisk();
    const start = {
      type: 'startNode',
      name: 'a',
      peerId: 'stranger',
      controlAddresses: [],
      dataAddresses: [],
      version: '1.0.0',
    } as const;
    harness.refuse(start, 'conflict', /another identity/);
    expect(harness.volume(id(1)).owner?.node).toBe('a');
  });

  const bad: [string, object][] = [
    ['a name with a slash', { name: 'a/b' }],
    ['an empty name', { name: '' }],
    ['a PeerId with a blank', { peerId: 'x y' }],
    ['an address that is none', { controlAddresses: ['10.0.0.1:80'] }],
    ['a data address that is none', { dataAddresses: [''] }],
    ['too many addresses', { dataAddresses: Array(33).fill('/ip4/1') }],
    ['an empty version', { version: '' }],
  ];
  it.each(bad)('refuses %s', (_, fields) => {
    const start = {
      type: 'startNode',
      name: 'a',
      peerId: 'peera',
      controlAddresses: [],
      dataAddresses: [],
      version: '1',
      ...fields,
    } as const;
    new RegistryHarness().refuse(start, 'invalid-argument');
  });
});

describe('import', () => {
  function importing(): RegistryHarness {
    const harness = ownedDisk();
    harness.create('new', { importer: { node: 'a', livenessEpoch: life(1) } });
    return harness;
  }

  it('can be owned only by the importing node until it is finished', () => {
    const harness = importing();
    harness.refuse(
      { type: 'acquire', id: id(3), node: 'b', livenessEpoch: life(1), epoch: epoch(0) },
      'in-use',
      /imported by node "a"/,
    );
    harness.acquire(id(3), 'a');
    harness.refuse({ type: 'handOver', id: id(3), epoch: epoch(1), to: 'b', toLivenessEpoch: life(1) }, 'in-use');
    harness.refuse(
      {
        type: 'snapshot',
        id: id(3),
        epoch: epoch(1),
        generation: generation(3),
        name: 'early',
        root: null,
        createdAt: NOON,
      },
      'in-use',
    );
    expect(harness.do({ type: 'finishImport', id: id(3) })).toMatchObject({ importer: null, owner: { node: 'a' } });
    expect(harness.handOver(id(3), 'b').owner).toEqual({ node: 'b', epoch: 2 });
  });

  it('survives a restart of its node once finished, and finishing is idempotent', () => {
    const harness = importing();
    harness.do({ type: 'finishImport', id: id(3) });
    harness.events.length = 0;
    harness.do({ type: 'finishImport', id: id(3) });
    expect(harness.events).toEqual([]);
    harness.startNode('a');
    expect(harness.volume(id(3)).name).toBe('new');
  });

  it('cannot be finished once its node has restarted', () => {
    const harness = importing();
    harness.startNode('a');
    harness.refuse({ type: 'finishImport', id: id(3) }, 'not-found');
  });

  it('can be removed before it is finished', () => {
    const harness = importing();
    harness.do({ type: 'remove', id: id(3), epoch: epoch(0) });
    expect(harness.registry.byName('new')).toBeNull();
    harness.startNode('a');
  });
});

describe('acquire', () => {
  it('allocates the next epoch and a new generation', () => {
    const harness = ownedDisk();
    harness.create('second');
    expect(harness.acquire(id(3), 'b')).toMatchObject({
      record: { owner: { node: 'b', epoch: 1 }, epoch: 1, clean: false },
      clean: true,
      generation: 4,
    });
    harness.release(id(3));
    expect(harness.acquire(id(3), 'a')).toMatchObject({
      record: { owner: { node: 'a', epoch: 2 } },
      clean: true,
      generation: 5,
    });
  });

  it('returns the original result when the owner retries, even after other commands', () => {
    const harness = ownedDisk();
    harness.do({ type: 'reserveGeneration', id: id(1), epoch: epoch(1) });
    harness.resize(id(1), 2 * GIB);
    const again = { type: 'acquire', id: id(1), node: 'a', livenessEpoch: life(1), epoch: epoch(0) } as const;
    expect(harness.do(again)).toEqual({ record: harness.volume(id(1)), generation: 1, clean: true });
    expect(harness.volume(id(1)).epoch).toBe(1);
    // The same holds on a replica loaded from stored entries. Another node does not get that result.
    expect(harness.reload().apply(encodeCommand(again), 99, 1)).toEqual(
      harness.registry.apply(encodeCommand(again), 99, 1),
    );
    harness.refuse({ ...again, node: 'b' }, 'stale-epoch');
  });

  it('is no retry in a newer liveness epoch, or after a release, a handover or a handover back', () => {
    const again = { type: 'acquire', id: id(1), node: 'a', livenessEpoch: life(1), epoch: epoch(0) } as const;
    const restarted = ownedDisk();
    restarted.startNode('a');
    restarted.refuse(again, 'stale-epoch');
    restarted.refuse({ ...again, livenessEpoch: life(2) }, 'stale-epoch');
    const released = ownedDisk();
    released.release(id(1));
    released.refuse(again, 'stale-epoch');
    const handedOver = ownedDisk();
    handedOver.handOver(id(1), 'b');
    handedOver.refuse(again, 'stale-epoch');
    // b got epoch 2 through the handover. Its late `acquire` must not turn that into an acquisition with a generation.
    handedOver.refuse({ ...again, node: 'b', epoch: epoch(1) }, 'stale-epoch');
    handedOver.handOver(id(1), 'a');
    handedOver.refuse({ ...again, epoch: epoch(2) }, 'stale-epoch');
  });

  const bad: [string, ErrorCode, object][] = [
    ['a volume that another node owns', 'stale-epoch', { node: 'b', epoch: epoch(1) }],
    ['a volume that it owns itself, under its own epoch', 'stale-epoch', { epoch: epoch(1) }],
    ['for the processes before the last start', 'stale-epoch', { livenessEpoch: life(0) }],
    ['for an unknown node', 'not-found', { node: 'nobody' }],
    ['a snapshot', 'read-only', { id: id(2) }],
    ['nothing', 'not-found', { id: id(9) }],
  ];
  it.each(bad)('refuses %s', (_, code, fields) => {
    ownedDisk().refuse(
      { type: 'acquire', id: id(1), node: 'a', livenessEpoch: life(1), epoch: epoch(0), ...fields },
      code,
    );
  });

  it('accepts only the latest epoch for a volume without an owner', () => {
    const harness = ownedDisk();
    harness.release(id(1));
    for (const stale of [0, 2, 3])
      harness.refuse(
        { type: 'acquire', id: id(1), node: 'b', livenessEpoch: life(1), epoch: epoch(stale) },
        'stale-epoch',
      );
    expect(harness.acquire(id(1), 'b').record.epoch).toBe(2);
  });
});

describe('handOver', () => {
  it('moves the volume to the target in the next epoch, unclean and without a new generation', () => {
    const harness = ownedDisk();
    expect(harness.handOver(id(1), 'b')).toMatchObject({ owner: { node: 'b', epoch: 2 }, epoch: 2, clean: false });
    expect(harness.do({ type: 'reserveGeneration', id: id(1), epoch: epoch(2) })).toBe(4);
    // A restart of the previous owner no longer affects the volume, but a restart of the new owner does.
    harness.startNode('a');
    expect(harness.volume(id(1)).owner?.node).toBe('b');
    harness.startNode('b');
    expect(harness.volume(id(1)).owner).toBeNull();
  });

  const bad: [string, ErrorCode, object][] = [
    ['under an older epoch', 'stale-epoch', { epoch: epoch(0) }],
    ['under an epoch to come', 'stale-epoch', { epoch: epoch(2) }],
    ['to processes that have restarted since', 'stale-epoch', { toLivenessEpoch: life(0) }],
    ['to an unknown node', 'not-found', { to: 'nobody' }],
    ['to the owner itself', 'invalid-argument', { to: 'a' }],
    ['of a snapshot', 'read-only', { id: id(2) }],
    ['of nothing', 'not-found', { id: id(9) }],
  ];
  it.each(bad)('refuses one %s', (_, code, fields) => {
    ownedDisk().refuse(
      { type: 'handOver', id: id(1), epoch: epoch(1), to: 'b', toLivenessEpoch: life(1), ...fields },
      code,
    );
  });
});

describe('owner-only commands', () => {
  const owners: Command[] = [
    { type: 'handOver', id: id(1), epoch: epoch(1), to: 'b', toLivenessEpoch: life(1) },
    { type: 'release', id: id(1), epoch: epoch(1) },
    { type: 'reserveGeneration', id: id(1), epoch: epoch(1) },
    { type: 'cancelReservation', id: id(1), epoch: epoch(1), generation: generation(3) },
    {
      type: 'snapshot',
      id: id(1),
      epoch: epoch(1),
      generation: generation(3),
      name: 'late',
      root: ROOT,
      createdAt: NOON,
    },
    { type: 'clearZeroFrom', id: id(1), epoch: epoch(1), zeroFromBytes: MIB },
  ];
  const epochs: Command[] = [
    { type: 'resize', id: id(1), epoch: epoch(1), sizeBytes: MIB, shrink: true },
    { type: 'remove', id: id(1), epoch: epoch(1) },
  ];

  it.each(owners)('$type: works for the owner', (command) => {
    ownedDisk().do(command);
  });

  it.each(owners)('$type: refused once the ownership has ended, even with the latest epoch', (command) => {
    const released = ownedDisk();
    released.release(id(1));
    released.refuse(command, 'stale-epoch', /no owner/);
    const restarted = ownedDisk();
    restarted.startNode('a');
    restarted.refuse(command, 'stale-epoch');
  });

  // The reason why registry commands are conditional on (owner, epoch): a proposes, is partitioned and loses its lease.
  // b takes over, and only then does the proposal commit. Applying it would snapshot b's volume with a's map, or take
  // the volume from b.
  it.each([...owners, ...epochs])(
    '$type: has no effect if proposed before a failover and committed after it',
    (command) => {
      const harness = ownedDisk();
      harness.startNode('a');
      harness.acquire(id(1), 'b');
      harness.refuse(command, 'stale-epoch', /owner b and epoch 2/);
      // It is also refused when a owns the volume again, because the map has changed since.
      harness.handOver(id(1), 'a');
      harness.refuse(command, 'stale-epoch', /owner a and epoch 3/);
    },
  );

  it.each([...owners, ...epochs])('$type: does not affect another volume that reuses the name', (command) => {
    const harness = ownedDisk();
    harness.do({ type: 'remove', id: id(1), epoch: epoch(1) });
    harness.create('disk');
    harness.refuse(command, 'not-found');
  });

  it.each(owners)('$type: refused for a snapshot', (command) => {
    ownedDisk().refuse({ ...command, id: id(2), epoch: epoch(0) } as Command, 'read-only');
  });
});

describe('release', () => {
  it('leaves the volume unowned and clean', () => {
    const harness = ownedDisk();
    expect(harness.release(id(1))).toMatchObject({ owner: null, epoch: 1, clean: true });
    expect(harness.acquire(id(1), 'b').clean).toBe(true);
    expect(harness.volume(id(1)).clean).toBe(false);
  });
});

describe('reserveGeneration', () => {
  it('never allocates the same generation twice', () => {
    const harness = ownedDisk();
    harness.create('second');
    const second = harness.acquire(id(3), 'b');
    const given = [
      1,
      second.generation,
      harness.do({ type: 'reserveGeneration', id: id(1), epoch: epoch(1) }),
      harness.do({ type: 'reserveGeneration', id: id(3), epoch: epoch(1) }),
      harness.do({ type: 'reserveGeneration', id: id(1), epoch: epoch(1) }),
    ];
    expect(given).toEqual([1, 4, 5, 6, 7]);
  });
});
