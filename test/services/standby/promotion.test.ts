/** What a promotion reports or refuses if the standby lacks a run. */
import { expect, it } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { TestClock } from '../../objects/support.ts';
import { NOON } from '../../registry/harness.ts';
import { following } from '../../registry/standby/following.ts';
import { STANDBY_ID as standbyId } from '../../registry/standby/support.ts';

const [OLDER, NEWER] = ['a'.repeat(16), 'b'.repeat(16)];

function preview(run: string | null, body: { run?: string; acceptLoss?: boolean } = {}) {
  const { harness } = following();
  const applied = run === null ? null : { run, startedAt: NOON, appliedAt: NOON, allowedLagMs: 60_000 };
  const pass = { problem: null, isWaiting: false, finishedPass: 0, isRecorded: false };
  harness.do({ type: 'reportStandby', standbyId, clusterId: 'primary', applied, newestRun: NEWER, ...pass });
  const cluster = fakeClusterAccess({
    clock: new TestClock(),
    registry: harness.registry,
    propose: () => expect.unreachable('a dry run has proposed a command'),
    members: () => [],
    methods: () => ({}),
  });
  const handlers = adminHandlers(cluster, { config: { clusterId: 'standby' } } as AdminOptions);
  return localAdmin(handlers).request('promoteStandby', { body: { dryRun: true, ...body } });
}

it('warns only if the newest run was not applied', async () => {
  expect(await preview(NEWER, { run: NEWER })).toMatchObject({ ok: true, warnings: [] });
  expect(await preview(OLDER)).toMatchObject({ ok: true, warnings: [expect.stringContaining(`newer run ${NEWER}`)] });
});

it('refuses a required run that was not applied', async () => {
  await expect(preview(OLDER, { run: NEWER })).rejects.toThrow(`has applied run ${OLDER}, not ${NEWER}`);
});

it('needs consent without any applied run, and then warns', async () => {
  await expect(preview(null)).rejects.toThrow('has not applied a whole run');
  expect(await preview(null, { acceptLoss: true })).toMatchObject({
    warnings: [expect.stringContaining('volumes may be missing')],
  });
});
