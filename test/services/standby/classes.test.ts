/** Storage classes between two simulated sites. */
import { expect, it } from 'vitest';
import { createSchedule, follow, sync } from '../../../chaos/sim/model/standby/following.ts';
import { SIZES } from '../../../chaos/sim/model/standby/images.ts';
import { plannedSwitch, reverse } from '../../../chaos/sim/model/standby/promotion.ts';
import { standbyPlanOf, withSites } from '../../../chaos/sim/model/standby/scenario.ts';
import { SCHEDULE, type Site } from '../../../chaos/sim/model/standby/sites.ts';
import { createAs } from '../../../chaos/sim/model/standby/volumes.ts';
import { classOf } from '../../../src/registry/index.ts';
import { standbySummary } from '../../../src/services/standby/views.ts';

const classesAt = ({ registry }: Site) => ['db', 'logs'].map((name) => classOf(registry.byName(name)!));

it('a standby uses the class of the same name, else the default one, and a failback returns to both', {
  timeout: 120_000,
}, async () => {
  const plan = { ...standbyPlanOf(1), hasClasses: true };
  const { error } = await withSites(plan, (pair, step) =>
    step(1, async () => {
      const { primary, secondary } = pair;
      const addClass = (site: Site, name: string) =>
        site.succeed(site.anyNode().admin.request('createClass', { body: { name, pool: name } }));
      await addClass(secondary, 'fast');
      for (const [name, className] of Object.entries({ db: 'fast', logs: 'cold' })) {
        await addClass(primary, className);
        await createAs(primary, { name, size: SIZES[0]!, share: 1 });
        await primary.succeed(primary.anyNode().admin.request('moveVolume', { name, body: { class: className } }));
      }
      await createSchedule(primary);
      await primary.succeed(primary.anyNode().admin.request('runSchedule', { name: SCHEDULE }));
      await primary.expectWithin(60, 'a run', () => primary.schedule!.last !== null);
      await follow(secondary);
      await sync(pair);
      const replicas = secondary.replicas.map((each) => [each.replica.settings.name, classOf(each)]);
      expect(Object.fromEntries(replicas)).toEqual({ db: 'fast', logs: 'default' });
      expect(standbySummary(secondary.registry, 0).missingClasses).toEqual(['cold']);

      await plannedSwitch(pair);
      expect(classesAt(secondary)).toEqual(['fast', 'default']);
      await reverse(pair);
      await plannedSwitch(pair);
      expect(primary.registry.byName('db')!.restoredFrom).toBeDefined();
      expect(classesAt(primary)).toEqual(['fast', 'cold']);
    }),
  );
  if (error !== null) throw error;
});
