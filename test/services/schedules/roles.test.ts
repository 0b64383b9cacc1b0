import { expect, it } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { LATEST_LEVEL, Registry } from '../../../src/registry/index.ts';
import { type ScheduleOptions, scheduleHandlers } from '../../../src/services/schedules/handlers.ts';
import { definition } from '../../registry/harness.ts';

it('an operator manages snapshot schedules, but no backup schedules', async () => {
  const registry = new Registry();
  const propose = async (command: Uint8Array) => registry.apply(command, 1, 1).result;
  const cluster = fakeClusterAccess({
    clock: new ManualClock(),
    registry,
    propose,
    members: () => [],
    methods: () => ({}),
  });
  await cluster.propose({ type: 'raiseLevel', level: LATEST_LEVEL });
  await cluster.propose({
    type: 'createSchedule',
    schedule: definition('backups', { target: { location: '/b', id: '1' } }),
  });
  const handlers = scheduleHandlers(cluster, {} as ScheduleOptions);
  const principal = { ...SOCKET_CLIENT, role: 'operator' } as const;
  const context = { principal, signal: new AbortController().signal, requestId: '1' };
  const changesOf = (name: string, target: string | null) => [
    () => handlers.createSchedule({ body: { name, labels: { a: 'b' }, cron: '@daily', keep: 1, target } }, context),
    () => handlers.updateSchedule({ name, body: { keep: 2 } }, context),
    () => handlers.runSchedule({ name, query: { failed: false } }, context),
    () => handlers.updateSchedule({ name, body: { all: true } }, context),
    () => handlers.pauseSchedule({ name }, context),
    () => handlers.resumeSchedule({ name, query: { force: false } }, context),
    () => handlers.removeSchedule({ name }, context),
  ];
  for (const change of changesOf('snapshots', null)) await change();
  for (const change of changesOf('backups', '/b')) await expect(change()).rejects.toMatchObject({ code: 'forbidden' });
  await changesOf('snapshots', null)[0]!();
  const conversions = [
    { name: 'snapshots', body: { target: '/b' } },
    { name: 'backups', body: { target: null } },
  ];
  for (const input of conversions)
    await expect(handlers.updateSchedule(input, context)).rejects.toMatchObject({ code: 'forbidden' });
});
