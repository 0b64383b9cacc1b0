/** Commands for the object index. */
import { describe, expect, it } from 'vitest';
import { epoch, GIB, generation, id, MIB, NOON, RegistryHarness } from './harness.ts';

const ROOT = { generation: generation(5), sequence: 1, checksum: 7, blocks: 256 };

function owned(): RegistryHarness {
  const harness = new RegistryHarness();
  for (const node of ['a', 'b']) harness.startNode(node);
  for (const level of [2, 3]) harness.do({ type: 'raiseLevel', level });
  harness.do({ type: 'createTable', createdAt: NOON });
  harness.acquire(id(1), 'a');
  return harness;
}

describe('a volume cloned from an object', () => {
  const clone = {
    type: 'cloneFile',
    root: ROOT,
    name: 'vm',
    account: 'demo',
    sizeBytes: GIB,
    blockSizeBytes: 4 * MIB,
    createdAt: NOON,
  } as const;

  it('starts from the given map and belongs to the account', () => {
    const harness = owned();
    const [first, second] = harness.do({ type: 'openUploads', id: id(1), epoch: epoch(1), count: 2 });
    const made = harness.do({ ...clone, generation: second! });
    expect(made).toMatchObject({
      kind: 'volume',
      root: ROOT,
      originId: null,
      labels: { 'archipelago/account': 'demo' },
      sizeBytes: GIB,
      owner: null,
    });
    expect(harness.reload().byId(made.id)).toEqual(made);
    harness.refuse({ ...clone, generation: first! }, 'exists');
    expect(harness.do({ ...clone, generation: first!, name: 'empty', root: null }).root).toBeNull();
  });

  it('is refused once its map’s generation is closed, even under a new index owner', () => {
    const harness = owned();
    const [closed, open] = harness.do({ type: 'openUploads', id: id(1), epoch: epoch(1), count: 2 });
    harness.do({ type: 'closeGenerations', id: id(1), epoch: epoch(1), generations: [closed!] });
    harness.refuse({ ...clone, generation: closed! }, 'conflict', /too long ago/);
    harness.release(id(1));
    expect(harness.do({ ...clone, generation: open! })).toMatchObject({ name: 'vm' });
  });

  it('is refused if there is no object index', () => {
    const harness = new RegistryHarness();
    harness.startNode('a');
    for (const level of [2, 3]) harness.do({ type: 'raiseLevel', level });
    harness.refuse({ ...clone, generation: generation(1) }, 'conflict');
  });
});

describe('a snapshot that backs an object', () => {
  it('is a hidden copy of another snapshot and outlives it', () => {
    const harness = owned();
    const disk = harness.create('disk');
    harness.acquire(disk.id, 'b');
    const reserved = harness.do({ type: 'reserveGeneration', id: disk.id, epoch: epoch(1) });
    const monday = harness.do({
      type: 'snapshot',
      id: disk.id,
      epoch: epoch(1),
      generation: reserved,
      name: 'monday',
      root: ROOT,
      createdAt: NOON,
    });
    const keep = { type: 'keepSnapshot', id: id(1), epoch: epoch(1), snapshotId: monday.id, createdAt: NOON } as const;
    const [first, second] = [harness.do(keep), harness.do({ ...keep, snapshotId: monday.id })];
    expect(first).toMatchObject({
      kind: 'snapshot',
      root: ROOT,
      sizeBytes: monday.sizeBytes,
      labels: {},
      originId: null,
    });
    harness.do({ type: 'remove', id: monday.id, epoch: epoch(0) });
    expect(Array.from(harness.registry.volumes(), ({ name }) => name)).toEqual(['disk']);
    expect(harness.registry.byName(first.name)).toBeNull();
    expect(harness.registry.byName(`id:${first.id}`)).toBeNull();
    harness.refuse(keep, 'not-found');
    harness.refuse({ ...keep, snapshotId: disk.id }, 'invalid-argument', /no snapshot/);
    harness.refuse({ ...keep, epoch: epoch(2) }, 'stale-epoch');

    // Only the next owner can establish that the second will never be referenced.
    const drop = { type: 'dropUnnamed', id: id(1), epoch: epoch(1), from: id(0), to: null, named: [first.id] } as const;
    expect(harness.do(drop)).toEqual([]);
    harness.release(id(1));
    harness.acquire(id(1), 'b');
    expect(harness.do({ ...drop, epoch: epoch(2), to: second.id })).toEqual([]);
    expect(harness.do({ ...drop, epoch: epoch(2), from: second.id })).toEqual([second.id]);
    expect(
      harness.do({ type: 'dropSnapshots', id: id(1), epoch: epoch(2), snapshots: [first.id, disk.id, id(99)] }),
    ).toEqual([first.id]);
    expect(harness.registry.byId(disk.id)).not.toBeNull();
  });
});
