/** A class that one process creates while another removes it, on Ceph without daemons. */
import { expect, it, onTestFinished } from 'vitest';
import { createClassPools } from '../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS } from '../../../chaos/ceph/cluster.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';

const COLD = { name: 'cold', pool: CLASS_POOLS.cold };

type Step = (...parameters: unknown[]) => Promise<void>;

/** Runs `other` just before or after the next time that this process writes or deletes a class's superblock. */
function interleave(classes: object, method: string, when: 'before' | 'after', other: () => Promise<void>): void {
  const { superblocks } = classes as { superblocks: Record<string, Step> };
  const original = superblocks[method]!.bind(superblocks);
  superblocks[method] = async (...parameters) => {
    superblocks[method] = original;
    if (when === 'before') await other();
    await original(...parameters);
    if (when === 'after') await other();
  };
}

requireTools(CEPH_TOOLS)('a class that is created during its removal', () => {
  it.each(['creation', 'removal'])('is usable by a new process if the %s has paused', async (paused) => {
    const ceph = await sharedCeph();
    await createClassPools(ceph, COLD.pool);
    const place = newPlace(ceph);
    const open = async () => {
      const store = await openAt(place);
      onTestFinished(() => store.close());
      return store.classes!;
    };
    const [creator, remover] = [await open(), await open()];
    await remover.add(COLD);
    const closedAt = (await remover.close('cold'))!;
    const [create, remove] = [() => creator.add(COLD), () => remover.remove('cold', closedAt)];
    if (paused === 'creation') interleave(creator, 'createClass', 'after', remove);
    else interleave(remover, 'removeClass', 'before', create);
    await (paused === 'creation' ? create() : remove());
    expect(await (await open()).countObjects('cold', 1)).toBe(0);
  });
});
