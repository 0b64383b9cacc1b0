/** The inheritance of classes, their removal, and the steps of a move. */
import { describe, expect, it } from 'vitest';
import { classOfGeneration } from '../../../src/registry/classes/records.ts';
import { planMove } from '../../../src/services/classes/move-plan.ts';
import { creation, generation, id, NOON, ownedDisk } from '../harness.ts';

const [DISK, BASE] = [id(1), id(2)];
const REPORT = { movedBlocks: 0, movedBytes: 0, staying: [], damagedBlocks: 0, clones: 0 };

function withClasses() {
  const harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level: 8 });
  for (const name of ['fast', 'cold']) harness.do({ type: 'addClass', name, pool: name });
  const disk = () => harness.volume(DISK);
  const ofMove = (volume = DISK) => ({ id: volume, move: harness.volume(volume).move!.id });
  const beginning = (className: string, volume = DISK) =>
    ({
      type: 'beginMove',
      id: volume,
      class: className,
      inherited: false,
      bytesPerSecond: 0,
      startedAt: NOON,
    }) as const;
  const hiding = (reserved = harness.reserve(DISK)) => {
    const point = { id: DISK, epoch: disk().epoch, generation: reserved, root: null, createdAt: NOON };
    return { type: 'moveSnapshot', name: `/move/${ofMove().move}`, ...point } as const;
  };
  const finishing = (run = harness.do({ type: 'beginMoveRun', ...ofMove() })) =>
    ({ type: 'endMove', ...ofMove(), result: { run, report: REPORT }, finishedAt: NOON }) as const;
  const move = (className: string) => {
    harness.do(beginning(className));
    harness.do(hiding());
    harness.do(finishing());
  };
  const clone = (name: string, given = {}) =>
    harness.do({ type: 'clone', snapshotId: BASE, name, sizeBytes: null, createdAt: NOON, ...given });
  const trash = (volume = DISK) => {
    const { epoch } = harness.volume(volume);
    harness.do({ type: 'trash', id: volume, epoch, isDrained: true, removedAt: NOON, retentionMs: 1, blocks: 0 });
  };
  const revert = () => {
    harness.do({ type: 'release', id: DISK, epoch: disk().epoch });
    return harness.do({ type: 'revert', id: DISK, epoch: disk().epoch, snapshotId: BASE });
  };
  const hidden = () => harness.registry.indexes.byTrait.ids('moveSnapshot');
  return { harness, disk, ofMove, beginning, hiding, finishing, move, clone, trash, revert, hidden };
}

describe('inheritance', () => {
  it('gives a new volume the class given, else the default one', () => {
    const { harness } = withClasses();
    expect(harness.do({ ...creation('a'), class: 'cold' }).class).toBe('cold');
    expect(harness.do({ ...creation('b'), class: 'default' })).not.toHaveProperty('class');
    expect(harness.do(creation('c'))).not.toHaveProperty('class');
    harness.refuse({ ...creation('d'), class: 'warm' }, 'not-found', /no class "warm"/);
    ownedDisk().refuse({ ...creation('e'), class: 'default' }, 'conflict', /needs feature level 8/);
  });

  it('gives a snapshot the class of its volume, also in the trash, or the last that it had', () => {
    const { harness, disk, move, trash } = withClasses();
    move('fast');
    const later = harness.snapshot(DISK, 'later');
    expect([harness.volume(BASE).class, later.class]).toEqual(['fast', 'fast']);
    trash(later.id);
    move('cold');
    harness.do({ type: 'remove', id: DISK, epoch: disk().epoch });
    expect([BASE, later.id].map((each) => harness.reload().recordById(each)?.class)).toEqual(['cold', 'cold']);
  });

  it('gives a clone the class given, else that of its source, and a move of the source leaves it', () => {
    const { harness, move, clone } = withClasses();
    move('cold');
    const clones = [clone('a'), clone('b', { class: 'fast' }), clone('c', { class: 'default' })];
    move('fast');
    expect(clones.map((each) => harness.volume(each.id).class)).toEqual(['cold', 'fast', undefined]);
  });

  it('keeps the class in a revert', () => {
    const { move, revert } = withClasses();
    move('cold');
    expect(revert().class).toBe('cold');
  });
});

describe('the removal of a class', () => {
  const close = { type: 'closeClass', name: 'fast' } as const;

  it('is refused for a volume in the trash, and for a snapshot without its volume', () => {
    const { harness, move, trash, beginning } = withClasses();
    move('fast');
    trash();
    harness.refuse(close, 'in-use', /"disk" \(in the trash\)/);
    harness.refuse(beginning('cold', BASE), 'invalid-argument', /class of its volume "disk"/);
    harness.do({ type: 'purgeTrash', entries: [{ id: DISK, removedAt: NOON }], isExpiry: false });
    harness.refuse(close, 'in-use', /1 snapshot: "base"/);
    harness.do(beginning('cold', BASE));
    harness.do(close);
  });

  it('is refused while an owner may still write to the class', () => {
    const { harness, move, beginning, hiding } = withClasses();
    move('fast');
    harness.do(beginning('cold'));
    harness.refuse(close, 'in-use', /"disk"/);
    harness.do(hiding());
    harness.do(close);
    harness.refuse({ ...creation('late'), class: 'fast' }, 'conflict', /being removed/);
    harness.refuse(beginning('fast'), 'conflict', /being removed/);
  });

  it('spares a class that was added again', () => {
    const { harness } = withClasses();
    harness.do(close);
    harness.do({ type: 'addClass', name: 'fast', pool: 'fast' });
    harness.do({ type: 'removeClass', name: 'fast' });
    expect(harness.reload().classes.get('fast')).toEqual({ name: 'fast', pool: 'fast' });
  });
});

describe('a move', () => {
  it('never changes the class of an open generation', () => {
    const { harness, disk, beginning, hiding } = withClasses();
    const classes = () => disk().openGenerations.map((open) => classOfGeneration(disk(), open));
    const early = disk().reservation!.generation;
    harness.do(beginning('fast'));
    harness.refuse(hiding(early), 'conflict', /has ended/);
    harness.reserve(DISK);
    harness.do(beginning('cold'));
    harness.do(beginning('default'));
    expect(classes()).toEqual(['default', 'default', 'fast']);
    harness.do(beginning('cold'));
    harness.do(hiding());
    expect(classes()).toEqual(['cold']);
    expect(disk()).not.toHaveProperty('formerClasses');
  });

  it('has no run before its snapshot, and only its last run finishes it', () => {
    const { harness, disk, ofMove, beginning, hiding, finishing, hidden } = withClasses();
    harness.do(beginning('cold'));
    harness.refuse({ type: 'beginMoveRun', ...ofMove() }, 'conflict');
    expect(harness.do(hiding()).id).toBe(hidden()[0]);
    const [late, current] = [finishing(), finishing()];
    harness.refuse(late, 'conflict');
    harness.do(current);
    expect([disk().move?.state, hidden(), harness.registry.collection().hasLeftovers]).toEqual(['done', [], true]);
  });

  it('continues when it is repeated, and is replaced by a move elsewhere', () => {
    const { harness, ofMove, beginning, hiding, finishing, hidden } = withClasses();
    harness.do(beginning('cold'));
    harness.do(hiding());
    const [first, finish] = [ofMove(), finishing()];
    expect(harness.do(beginning('cold')).move).toMatchObject({ id: first.move, run: finish.result.run });
    expect(harness.do({ ...beginning('cold'), bytesPerSecond: 1 }).move).toMatchObject({ id: first.move, run: null });
    harness.do(beginning('fast'));
    expect(hidden()).toEqual([]);
    harness.refuse({ ...finish, result: null }, 'conflict');
  });

  it('takes another snapshot after a revert', () => {
    const { harness, beginning, hiding, finishing, revert, hidden } = withClasses();
    harness.do(beginning('cold'));
    harness.do(hiding());
    const finish = finishing();
    revert();
    harness.refuse(finish, 'conflict');
    harness.acquire(DISK, 'a');
    const { id: second } = harness.do(hiding());
    expect(hidden()).toEqual([second]);
  });

  it('selects the snapshots of its volume, also in the trash, and inherited data only on request', () => {
    const { harness, beginning, hiding, clone, trash } = withClasses();
    const trashed = harness.snapshot(DISK, 'trashed').id;
    trash(trashed);
    harness.do(beginning('cold'));
    const hidden = harness.do(hiding()).id;
    const planOf = (volume: typeof DISK) => planMove(harness.registry, harness.volume(volume), generation(99));
    expect(planOf(DISK).snapshots.map((each) => each.id)).toEqual([hidden, trashed, BASE]);

    const image = harness.do(creation('image')).id;
    harness.acquire(image, 'a');
    const vm = clone('vm', { snapshotId: harness.snapshot(image, 'image@v1').id });
    harness.do(beginning('cold', vm.id));
    expect(planOf(vm.id).firstGeneration).toBe(vm.gcScope!.firstGeneration);
    harness.do({ ...beginning('cold', vm.id), inherited: true });
    expect(planOf(vm.id).firstGeneration).toBe(0);
  });
});
