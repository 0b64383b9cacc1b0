/** When a standby may rely on the primary's mark of its latest catalog, instead of listing the manifests. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { markLatestCatalog, scheduleKeyOf } from '../../../src/backup/standby-marks.ts';
import type { Standby } from '../../../src/registry/index.ts';
import { PROBE_MS, TargetWatch } from '../../../src/services/standby/follower/target-watch.ts';
import { idOf, siteTarget } from '../../backup/site/support.ts';

const STANDBY = { clusterId: 'c', schedule: 'nightly' } as Standby;

it.each([
  [undefined, 2],
  [6, 2],
  [7, 1],
])('after a run of level %s and another that leaves the mark unchanged, a probe has run %i', async (level, run) => {
  const site = siteTarget();
  await markLatestCatalog(site.context.target, scheduleKeyOf('c', 'nightly'), await site.run(1, { level }));
  const clock = new ManualClock();
  const nothing = async () => undefined;
  const context = { ...site.context, clock, clusterId: 'standby', checkTarget: nothing, request: nothing };
  const watch = new TargetWatch(context as never);
  await watch.read(STANDBY, false);
  await site.run(2, { level: 6 });
  clock.advance(PROBE_MS);
  expect((await watch.read(STANDBY, false)).plan!.runs.at(-1)!.view.id).toBe(idOf(run));
});
