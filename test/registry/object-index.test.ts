/** Commands for the object index. */
import { describe, expect, it } from 'vitest';
import { epoch, GIB, generation, id, MIB, NOON, Story } from './story.ts';

const ROOT = { generation: generation(5), sequence: 1, checksum: 7, blocks: 256 };

function owned(): Story {
  const story = new Story();
  for (const node of ['a', 'b']) story.startNode(node);
  for (const level of [2, 3]) story.do({ type: 'raiseLevel', level });
  story.do({ type: 'createTable', createdAt: NOON });
  story.acquire(id(1), 'a');
  return story;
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
    const story = owned();
    const [first, second] = story.do({ type: 'openUploads', id: id(1), epoch: epoch(1), count: 2 });
    const made = story.do({ ...clone, generation: second! });
    expect(made).toMatchObject({
      kind: 'volume',
      root: ROOT,
      originId: null,
      labels: { 'archipelago/account': 'demo' },
      sizeBytes: GIB,
      owner: null,
    });
    expect(story.reload().byId(made.id)).toEqual(made);
    story.refuse({ ...clone, generation: first! }, 'exists');
    expect(story.do({ ...clone, generation: first!, name: 'empty', root: null }).root).toBeNull();
  });

  it('is refused once its map’s generation is closed, even under a new index owner', () => {
    const story = owned();
    const [closed, open] = story.do({ type: 'openUploads', id: id(1), epoch: epoch(1), count: 2 });
    story.do({ type: 'closeGenerations', id: id(1), epoch: epoch(1), generations: [closed!] });
    story.refuse({ ...clone, generation: closed! }, 'conflict', /too long ago/);
    story.release(id(1));
    expect(story.do({ ...clone, generation: open! })).toMatchObject({ name: 'vm' });
  });

  it('is refused if there is no object index', () => {
    const story = new Story();
    story.startNode('a');
    for (const level of [2, 3]) story.do({ type: 'raiseLevel', level });
    story.refuse({ ...clone, generation: generation(1) }, 'conflict');
  });
});

describe('a snapshot that backs an object', () => {
  it('is a hidden copy of another snapshot and outlives it', () => {
    const story = owned();
    const disk = story.create('disk');
    story.acquire(disk.id, 'b');
    const reserved = story.do({ type: 'reserveGeneration', id: disk.id, epoch: epoch(1) });
    const monday = story.do({
      type: 'snapshot',
      id: disk.id,
      epoch: epoch(1),
      generation: reserved,
      name: 'monday',
      root: ROOT,
      createdAt: NOON,
    });
    const keep = { type: 'keepSnapshot', id: id(1), epoch: epoch(1), snapshotId: monday.id, createdAt: NOON } as const;
    const [first, second] = [story.do(keep), story.do({ ...keep, snapshotId: monday.id })];
    expect(first).toMatchObject({
      kind: 'snapshot',
      root: ROOT,
      sizeBytes: monday.sizeBytes,
      labels: {},
      originId: null,
    });
    story.do({ type: 'remove', id: monday.id, epoch: epoch(0) });
    expect(Array.from(story.registry.volumes(), ({ name }) => name)).toEqual(['disk']);
    expect(story.registry.byName(first.name)).toBeNull();
    expect(story.registry.byName(`id:${first.id}`)).toBeNull();
    story.refuse(keep, 'not-found');
    story.refuse({ ...keep, snapshotId: disk.id }, 'invalid-argument', /no snapshot/);
    story.refuse({ ...keep, epoch: epoch(2) }, 'stale-epoch');

    // Only the next owner can establish that the second will never be referenced.
    const drop = { type: 'dropUnnamed', id: id(1), epoch: epoch(1), from: id(0), to: null, named: [first.id] } as const;
    expect(story.do(drop)).toEqual([]);
    story.release(id(1));
    story.acquire(id(1), 'b');
    expect(story.do({ ...drop, epoch: epoch(2), to: second.id })).toEqual([]);
    expect(story.do({ ...drop, epoch: epoch(2), from: second.id })).toEqual([second.id]);
    expect(
      story.do({ type: 'dropSnapshots', id: id(1), epoch: epoch(2), snapshots: [first.id, disk.id, id(99)] }),
    ).toEqual([first.id]);
    expect(story.registry.byId(disk.id)).not.toBeNull();
  });
});
