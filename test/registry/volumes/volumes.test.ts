/** Commands that create, change and remove volumes and snapshots, and their errors. */
import { describe, expect, it } from 'vitest';
import type { ErrorCode } from '../../../src/base/index.ts';
import { MAX_LABELS } from '../../../src/registry/names.ts';
import { creation, epoch, GIB, generation, id, KIB, life, MIB, NOON, ownedDisk, RegistryHarness } from '../harness.ts';

const ROOT = { generation: generation(3), sequence: 7, checksum: 0xdead_beef, blocks: 256 };

describe('revert', () => {
  const revert = { type: 'revert', id: id(1), epoch: epoch(1), snapshotId: id(2) } as const;
  const harness = () => {
    const made = ownedDisk();
    for (const level of [2, 3]) made.do({ type: 'raiseLevel', level });
    return made;
  };

  it('rolls a volume back to its snapshot in a new log, and disconnects remaining clients', () => {
    const made = harness();
    const lost = { type: 'noteLoss', id: id(1), epoch: epoch(1), lostEpoch: epoch(1), noticedAt: NOON } as const;
    made.do(lost);
    made.resize(id(1), 2 * GIB);
    made.refuse(revert, 'stale-epoch', /owner a/);
    made.do({ type: 'releaseUnclean', id: id(1), epoch: epoch(1) });
    const before = made.volume(id(1));
    const { lostWrites: _, ...kept } = before;
    const base = made.volume(id(2));
    expect(made.do(revert)).toEqual({
      ...kept,
      sizeBytes: base.sizeBytes,
      root: base.root,
      epoch: 2,
      clean: true,
      openGenerations: [],
      reservation: null,
      disconnected: { count: 1, client: null },
      reverted: { snapshotId: 2, epoch: 2, logId: 3 },
    });
    expect(made.registry.collection().wanted, 'what it was before is to be collected').toBe(1);
    expect(made.reload().byId(id(1))).toEqual(made.volume(id(1)));
    made.refuse(revert, 'stale-epoch');
    expect(made.acquire(id(1), 'b').record.epoch).toBe(3);
    expect(made.create('next').id, 'the number of the log is taken').toBe(4);
  });

  it('refuses anything but its own snapshots, a locked volume, and a removed snapshot', () => {
    const made = harness();
    made.release(id(1));
    const other = made.create('other');
    made.refuse({ ...revert, snapshotId: other.id }, 'invalid-argument', /no snapshot of volume "disk"/);
    made.refuse({ ...revert, id: other.id, epoch: epoch(0) }, 'invalid-argument');
    made.refuse({ ...revert, id: id(2) }, 'read-only');
    made.do({ type: 'lock', id: id(1), node: 'b', livenessEpoch: made.lifeOf('b') });
    made.refuse(revert, 'in-use', /locked/);
    made.do({ type: 'unlock', id: id(1), node: 'b' });
    made.do({ type: 'remove', id: id(2), epoch: epoch(0) });
    made.refuse(revert, 'not-found');
  });
});

describe('create', () => {
  it('creates a volume without an owner', () => {
    const harness = new RegistryHarness();
    expect(harness.create('disk', { labels: { b: '2', a: '1' } })).toEqual({
      id: 1,
      name: 'disk',
      kind: 'volume',
      sizeBytes: GIB,
      blockSizeBytes: 4 * MIB,
      originId: null,
      owner: null,
      epoch: 0,
      clean: true,
      revoked: false,
      hold: null,
      fenced: [],
      root: null,
      openGenerations: [],
      reservation: null,
      zeroFromBytes: null,
      importer: null,
      labels: { a: '1', b: '2' },
      createdAt: NOON,
    });
    expect(harness.registry.byName('disk')).toBe(harness.registry.byId(id(1)));
  });

  it('refuses a name in use by a volume, a snapshot or an unfinished import', () => {
    const harness = ownedDisk();
    harness.create('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.refuse(creation('disk'), 'exists', /taken by a volume/);
    harness.refuse(creation('base'), 'exists', /taken by a snapshot/);
    harness.refuse(creation('half'), 'exists', /importing/);
  });

  it('reserves names like id:7 for the volume with that id, from level 3 on', () => {
    const harness = ownedDisk();
    const early = harness.create('id:1');
    expect(harness.registry.byName('id:1'), 'one that has the name is found by it').toEqual(early);
    expect(harness.registry.byName('id:2')?.name).toBe('base');
    for (const level of [2, 3]) harness.do({ type: 'raiseLevel', level });
    harness.refuse(creation('id:9'), 'invalid-argument', /kept for the volume with that id/);
    harness.refuse({ type: 'rename', id: id(1), name: 'id:9' }, 'invalid-argument');
    harness.refuse(
      { type: 'clone', snapshotId: id(2), name: 'id:9', sizeBytes: null, createdAt: NOON },
      'invalid-argument',
    );
    const cut = { id: id(1), epoch: epoch(1), generation: harness.reserve(id(1)), root: null, createdAt: NOON };
    harness.refuse({ type: 'snapshot', ...cut, name: 'id:9' }, 'invalid-argument');
    expect(harness.do({ type: 'rename', id: early.id, name: 'id:1' }).name, 'the name that it has').toBe('id:1');
    for (const name of ['id:', 'id:x', 'id:07', 'ID:7']) expect(harness.create(name).name).toBe(name);
  });

  const bad: [string, object][] = [
    ['a name with a slash', { name: 'a/b' }],
    ['no size', { sizeBytes: 0 }],
    ['half a sector', { sizeBytes: 256 }],
    ['a fraction', { sizeBytes: 512.5 }],
    ['more blocks than 32 bits count', { sizeBytes: 2 ** 49, blockSizeBytes: 64 * KIB }],
    ['a block size of 3 MiB', { blockSizeBytes: 3 * MIB }],
    ['a label without a key', { labels: { '': 'x' } }],
    ['a local time', { createdAt: '2026-01-31 12:00' }],
  ];
  it.each(bad)('refuses %s', (_, fields) => new RegistryHarness().refuse(creation('disk', fields), 'invalid-argument'));

  it('refuses an import whose node has restarted before the command commits', () => {
    const harness = ownedDisk();
    const late = creation('half', { importer: { node: 'a', livenessEpoch: life(1) } });
    harness.startNode('a');
    harness.refuse(late, 'stale-epoch', /restarted/);
    harness.refuse(creation('half', { importer: { node: 'nobody', livenessEpoch: life(1) } }), 'not-found');
  });
});

describe('clone', () => {
  it('starts at the map of its snapshot and keeps its block size', () => {
    const harness = ownedDisk();
    harness.do({
      type: 'snapshot',
      id: id(1),
      epoch: epoch(1),
      generation: generation(3),
      name: 'full',
      root: ROOT,
      createdAt: NOON,
    });
    const clone = harness.do({ type: 'clone', snapshotId: id(3), name: 'copy', sizeBytes: null, createdAt: NOON });
    expect(clone).toMatchObject({
      id: 4,
      kind: 'volume',
      originId: 3,
      root: ROOT,
      sizeBytes: GIB,
      blockSizeBytes: 4 * MIB,
      owner: null,
      epoch: 0,
      clean: true,
    });
    expect(harness.registry.originName(clone)).toBe('full');
    harness.do({ type: 'remove', id: id(3), epoch: epoch(0) });
    expect(harness.registry.originName(clone)).toBeNull();
    expect(harness.volume(id(4)).root).toEqual(ROOT);
  });

  it('may be larger than its snapshot', () => {
    const harness = ownedDisk();
    expect(
      harness.do({ type: 'clone', snapshotId: id(2), name: 'copy', sizeBytes: 2 * GIB, createdAt: NOON }).sizeBytes,
    ).toBe(2 * GIB);
  });

  const bad: [string, ErrorCode, object][] = [
    ['of a volume', 'invalid-argument', { snapshotId: id(1) }],
    ['of nothing', 'not-found', { snapshotId: id(9) }],
    ['smaller than its snapshot', 'invalid-argument', { sizeBytes: GIB - 512 }],
    ['of an odd size', 'invalid-argument', { sizeBytes: GIB + 1 }],
    ['under a taken name', 'exists', { name: 'base' }],
    ['under a name with a slash', 'invalid-argument', { name: 'a/b' }],
    ['at no time', 'invalid-argument', { createdAt: 'now' }],
  ];
  it.each(bad)('refuses one %s', (_, code, fields) => {
    ownedDisk().refuse(
      { type: 'clone', snapshotId: id(2), name: 'copy', sizeBytes: null, createdAt: NOON, ...fields },
      code,
    );
  });
});

describe('snapshot', () => {
  it('records the root under a new name and id, and leaves the volume unchanged', () => {
    const harness = ownedDisk();
    const before = harness.volume(id(1));
    const snapshot = harness.do({
      type: 'snapshot',
      id: id(1),
      epoch: epoch(1),
      generation: generation(3),
      name: 'cut',
      root: ROOT,
      createdAt: NOON,
    });
    expect(snapshot).toMatchObject({
      id: 3,
      name: 'cut',
      kind: 'snapshot',
      originId: 1,
      root: ROOT,
      sizeBytes: GIB,
      owner: null,
      epoch: 0,
      labels: {},
    });
    expect(harness.registry.originName(snapshot)).toBe('disk');
    expect(harness.volume(id(1))).toEqual({ ...before, openGenerations: [3], reservation: null });
  });

  it('accepts only the last reserved generation, once, and not after a cancellation', () => {
    const harness = ownedDisk();
    const cut = { type: 'snapshot', id: id(1), epoch: epoch(1), name: 'cut', root: null, createdAt: NOON } as const;
    expect(harness.reserve(id(1))).toBe(4);
    harness.refuse({ ...cut, generation: generation(3) }, 'conflict', /not reserved/);
    harness.do({ type: 'cancelReservation', id: id(1), epoch: epoch(1), generation: generation(3) });
    harness.do({ ...cut, generation: generation(4) });
    harness.refuse({ ...cut, name: 'twice', generation: generation(4) }, 'conflict');
    expect(harness.reserve(id(1))).toBe(5);
    expect(
      harness.do({ type: 'cancelReservation', id: id(1), epoch: epoch(1), generation: generation(5) }),
    ).toMatchObject({
      openGenerations: [4, 5],
      reservation: null,
    });
    harness.refuse({ ...cut, name: 'late', generation: generation(5) }, 'conflict');
  });

  it('refuses a used or invalid name, and a shrunk volume whose blocks are not dropped yet', () => {
    const harness = ownedDisk();
    const cut = {
      type: 'snapshot',
      id: id(1),
      epoch: epoch(1),
      generation: generation(3),
      name: 'cut',
      root: null,
      createdAt: NOON,
    } as const;
    harness.refuse({ ...cut, name: 'base' }, 'exists');
    harness.refuse({ ...cut, name: 'disk' }, 'exists');
    harness.refuse({ ...cut, name: '' }, 'invalid-argument');
    harness.refuse({ ...cut, createdAt: '' }, 'invalid-argument');
    harness.resize(id(1), MIB, true);
    harness.refuse(cut, 'in-use', /being dropped/);
    harness.do({ type: 'clearZeroFrom', id: id(1), epoch: epoch(1), zeroFromBytes: MIB });
    harness.do(cut);
  });
});

describe('resize', () => {
  it('grows, and shrinks only on request', () => {
    const harness = ownedDisk();
    expect(harness.resize(id(1), 2 * GIB)).toMatchObject({ sizeBytes: 2 * GIB, zeroFromBytes: null, epoch: 1 });
    expect(harness.resize(id(1), 2 * GIB)).toMatchObject({ sizeBytes: 2 * GIB, zeroFromBytes: null });
    expect(harness.resize(id(1), GIB, true)).toMatchObject({ sizeBytes: GIB, zeroFromBytes: GIB });
    expect(harness.resize(id(1), MIB, true)).toMatchObject({ sizeBytes: MIB, zeroFromBytes: MIB });
    expect(harness.resize(id(1), MIB)).toMatchObject({ sizeBytes: MIB, zeroFromBytes: MIB });
  });

  it('does not grow until the truncated blocks are dropped, since their data would reappear', () => {
    const harness = ownedDisk();
    harness.resize(id(1), GIB / 2, true);
    const grow = { type: 'resize', id: id(1), epoch: epoch(1), sizeBytes: GIB, shrink: false } as const;
    harness.refuse(grow, 'in-use', /being dropped/);
    // The owner dropped blocks from that offset, but the volume was shrunk again meanwhile.
    harness.resize(id(1), MIB, true);
    harness.refuse(
      { type: 'clearZeroFrom', id: id(1), epoch: epoch(1), zeroFromBytes: GIB / 2 },
      'in-use',
      /shrunk|zeros/,
    );
    expect(
      harness.do({ type: 'clearZeroFrom', id: id(1), epoch: epoch(1), zeroFromBytes: MIB }).zeroFromBytes,
    ).toBeNull();
    expect(
      harness.do({ type: 'clearZeroFrom', id: id(1), epoch: epoch(1), zeroFromBytes: MIB }).zeroFromBytes,
    ).toBeNull();
    expect(harness.do(grow)).toMatchObject({ sizeBytes: GIB, zeroFromBytes: null });
  });

  it('works without an owner, and records for the next one which blocks to drop', () => {
    const harness = ownedDisk();
    harness.release(id(1));
    harness.resize(id(1), MIB, true);
    expect(harness.acquire(id(1), 'b').record).toMatchObject({ sizeBytes: MIB, zeroFromBytes: MIB, epoch: 2 });
  });

  const bad: [string, ErrorCode, object][] = [
    ['smaller without the flag', 'conflict', { sizeBytes: MIB }],
    ['to nothing', 'invalid-argument', { sizeBytes: 0, shrink: true }],
    ['to an odd size', 'invalid-argument', { sizeBytes: GIB + 1 }],
    ['beyond the limit', 'invalid-argument', { sizeBytes: 2 ** 52 + 512 }],
    ['under an older epoch', 'stale-epoch', { epoch: epoch(0) }],
    ['of a snapshot', 'read-only', { id: id(2), epoch: epoch(0) }],
    ['of nothing', 'not-found', { id: id(9) }],
  ];
  it.each(bad)('refuses one %s', (_, code, fields) => {
    ownedDisk().refuse(
      { type: 'resize', id: id(1), epoch: epoch(1), sizeBytes: 2 * GIB, shrink: false, ...fields },
      code,
    );
  });
});

describe('rename', () => {
  it('changes only the name and frees the old one', () => {
    const harness = ownedDisk();
    expect(harness.do({ type: 'rename', id: id(1), name: 'disc' })).toEqual({ ...harness.volume(id(1)), name: 'disc' });
    expect(harness.registry.byName('disk')).toBeNull();
    expect(harness.registry.byName('disc')?.id).toBe(1);
    expect(harness.create('disk').id).toBe(3);
    harness.do({ type: 'rename', id: id(2), name: 'foundation' });
    expect(harness.registry.byName('foundation')?.kind).toBe('snapshot');
  });

  it('does nothing for the same name, and refuses a used or invalid one', () => {
    const harness = ownedDisk();
    harness.events.length = 0;
    harness.do({ type: 'rename', id: id(1), name: 'disk' });
    expect(harness.events).toEqual([]);
    harness.refuse({ type: 'rename', id: id(1), name: 'base' }, 'exists');
    harness.refuse({ type: 'rename', id: id(1), name: 'a/b' }, 'invalid-argument');
    harness.refuse({ type: 'rename', id: id(9), name: 'x' }, 'not-found');
  });
});

describe('label', () => {
  it('sets, replaces and removes, on volumes and snapshots', () => {
    const harness = ownedDisk();
    harness.do({ type: 'label', id: id(1), labels: { zone: 'north', app: 'db' } });
    expect(
      harness.do({ type: 'label', id: id(1), labels: { zone: null, app: 'web', constructor: 'me', gone: null } })
        .labels,
    ).toEqual({
      app: 'web',
      constructor: 'me',
    });
    expect(harness.do({ type: 'label', id: id(2), labels: { keep: '' } }).labels).toEqual({ keep: '' });
  });

  it('stores equal labels as equal bytes, regardless of their order', () => {
    const one = new RegistryHarness();
    const other = new RegistryHarness();
    const third = new RegistryHarness();
    one.create('disk', { labels: { a: '1', b: '2' } });
    other.create('disk', { labels: { b: '2', a: '1' } });
    third.create('disk', { labels: { b: '2' } });
    third.do({ type: 'label', id: id(1), labels: { a: '1' } });
    expect(other.stored).toEqual(one.stored);
    expect(third.stored).toEqual(one.stored);
  });

  it('refuses invalid or too many labels, without applying any', () => {
    const harness = ownedDisk();
    harness.refuse({ type: 'label', id: id(1), labels: { ok: 'x', 'not ok': 'x' } }, 'invalid-argument');
    harness.refuse({ type: 'label', id: id(1), labels: { ok: 'line\nbreak' } }, 'invalid-argument');
    harness.refuse({ type: 'label', id: id(9), labels: {} }, 'not-found');
    const many = Object.fromEntries(Array.from({ length: MAX_LABELS }, (_, i) => [`k${i}`, 'x']));
    harness.do({ type: 'label', id: id(1), labels: many });
    harness.refuse({ type: 'label', id: id(1), labels: { more: 'x' } }, 'invalid-argument', /too many/);
    // Labels removed by the same command do not count toward the limit.
    harness.do({ type: 'label', id: id(1), labels: { more: 'x', k0: null } });
  });
});

describe('remove', () => {
  it('frees the name and never uses the id again', () => {
    const harness = ownedDisk();
    expect(harness.do({ type: 'remove', id: id(1), epoch: epoch(1) })).toMatchObject({ id: 1, name: 'disk' });
    expect(harness.registry.byId(id(1))).toBeNull();
    expect(harness.registry.byName('disk')).toBeNull();
    expect(harness.registry.volumesOf('a')).toEqual([]);
    expect(harness.create('disk')).toMatchObject({ id: 3, epoch: 0, root: null, clean: true });
    harness.refuse({ type: 'remove', id: id(1), epoch: epoch(1) }, 'not-found');
  });

  it('does not wait for an owner, and accepts only the latest epoch', () => {
    const harness = ownedDisk();
    harness.release(id(1));
    harness.refuse({ type: 'remove', id: id(1), epoch: epoch(0) }, 'stale-epoch');
    harness.refuse({ type: 'remove', id: id(1), epoch: epoch(2) }, 'stale-epoch');
    harness.do({ type: 'remove', id: id(1), epoch: epoch(1) });
    harness.do({ type: 'remove', id: id(2), epoch: epoch(0) });
  });
});
