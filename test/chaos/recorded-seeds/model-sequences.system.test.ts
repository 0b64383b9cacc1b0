/** Sequences of model operations that random plans rarely draw. They do not depend on the operation mix. */
import { expect, it } from 'vitest';
import { makeDeterministic } from '../../../chaos/sim/model/backups/determinism.ts';
import { VOLUME_BACKUPS } from '../../../chaos/sim/model/backups/volume-operations.ts';
import { OPERATIONS } from '../../../chaos/sim/model/operations/index.ts';
import { SCHEDULE_OPERATIONS } from '../../../chaos/sim/model/operations/schedules.ts';
import { execute } from '../../../chaos/sim/model/plan.ts';
import { Prng } from '../../../src/base/index.ts';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../../src/registry/index.ts';
import { runsInTier } from '../../support/long-only.ts';
import { seedRange } from '../seeds.ts';

const BY_NAME = new Map([...OPERATIONS, ...SCHEDULE_OPERATIONS, ...VOLUME_BACKUPS].map((each) => [each.name, each]));

it.each([
  {
    title: 'a schedule prunes on a full store',
    level: LATEST_LEVEL,
    names: [
      ...['create', 'write', 'label for schedules', 'run schedule', 'run schedule'],
      ...['lost majority', 'run schedule', 'write', 'store is full', 'run schedule'],
    ],
  },
  {
    title: 'a request reaches a node before the new feature level',
    level: FLOOR_LEVEL,
    names: ['upload', 'raise level', 'upload part', 'change versions'],
  },
  {
    title: 'a recovery brings back a backup base without its data',
    level: LATEST_LEVEL,
    names: ['create', 'write', 'backup create', 'cluster backup', 'write', 'backup create', 'gc run', 'all nodes lost'],
  },
])('the model agrees when $title', async ({ level, names }) => {
  for (const seed of seedRange(1, runsInTier(30))) {
    const random = new Prng(seed).fork();
    const steps = names.map((name) => ({ operation: BY_NAME.get(name)!, seed: random.next32() }));
    const settings = { level, nodes: 2, isStoreExact: seed % 2 === 0, collectsByItself: false, lagSeed: seed };
    const { run, error } = await execute({ ...settings, steps, setUp: makeDeterministic });
    expect(error, `seed ${seed}:\n${run.history.join('\n')}\n`).toBeNull();
  }
});
