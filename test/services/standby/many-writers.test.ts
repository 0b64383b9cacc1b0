/** The setting for many writers between two simulated sites. */
import { expect, it, vi } from 'vitest';
import { createSchedule, follow, sync } from '../../../chaos/sim/model/standby/following.ts';
import { SIZES } from '../../../chaos/sim/model/standby/images.ts';
import { standbyPlanOf, withSites } from '../../../chaos/sim/model/standby/scenario.ts';
import { SCHEDULE } from '../../../chaos/sim/model/standby/sites.ts';
import { createAs } from '../../../chaos/sim/model/standby/volumes.ts';

it('a standby takes the setting from level 8, and gives it to a drill and a promotion', {
  timeout: 120_000,
}, async () => {
  const { error } = await withSites(standbyPlanOf(1), (pair, step) =>
    step(1, async () => {
      const { primary, secondary } = pair;
      const [source, standby] = [primary.anyNode().admin, secondary.anyNode().admin];
      const run = async () => {
        const { last } = primary.schedule!;
        await primary.succeed(source.request('runSchedule', { name: SCHEDULE }));
        await primary.expectWithin(60, 'a run', () => primary.schedule!.last !== last);
      };
      const settings = () =>
        secondary.registry.replicas().flatMap(({ replica }) => (replica.state === 'current' ? replica.settings : []));
      await createAs(primary, { name: 'disk', size: SIZES[0]!, share: 1 });
      await primary.succeed(source.request('setVolumeWriters', { name: 'disk', body: { writers: 'many' } }));
      await createSchedule(primary);
      await run();

      const levels = Array.from(secondary.cluster.nodes.values(), ({ services }) =>
        vi.spyOn(services.cluster.registry, 'level', 'get').mockReturnValue(7),
      );
      await follow(secondary);
      await sync(pair);
      expect(settings().map(({ manyWriters }) => manyWriters)).toEqual([undefined]);
      for (const level of levels) level.mockRestore();
      await run();
      await sync(pair);
      expect(settings()).toMatchObject([{ manyWriters: true }]);

      await secondary.succeed(standby.request('drillStandby', { body: { suffix: '.drill' } }));
      await secondary.succeed(standby.request('promoteStandby', { body: {} }));
      for (const name of ['disk.drill', 'disk']) expect(secondary.registry.byName(name)?.manyWriters).toBe(true);
    }),
  );
  if (error !== null) throw error;
});
