/** What a promotion reports or refuses if the standby lacks a run. */
import { expect, it } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { RunComparison } from '../../../src/backup/site/run-comparison.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { TestClock } from '../../objects/support.ts';
import { following } from '../../registry/standby/following.ts';
import { replicaOf, STANDBY_ID as standbyId } from '../../registry/standby/support.ts';

const [OLDER, NEWER] = ['a'.repeat(16), 'b'.repeat(16)];

function standbyAt(
  run: string | null,
  { lagMs = 0, comparison = { state: 'newer' } as RunComparison, harness = following().harness } = {},
) {
  const clock = new TestClock();
  const startedAt = new Date(clock.wallMs() - lagMs).toISOString();
  const applied = run === null ? null : { run, startedAt, appliedAt: startedAt, allowedLagMs: 60_000 };
  const pass = { problem: null, isWaiting: false, finishedPass: 0, isRecorded: false };
  harness.do({ type: 'reportStandby', standbyId, clusterId: 'primary', applied, newestRun: NEWER, ...pass });
  const cluster = fakeClusterAccess({
    clock,
    registry: harness.registry,
    propose: () => expect.unreachable('a dry run has proposed a command'),
    members: () => [],
    methods: () => ({}),
  });
  const options = { config: { clusterId: 'standby' }, backupProcesses: { run: async () => comparison } };
  return localAdmin(adminHandlers(cluster, options as unknown as AdminOptions)).request;
}

const preview = (run: string | null, body = {}, conditions = {}) =>
  standbyAt(run, conditions)('promoteStandby', { body: { dryRun: true, ...body } });

it('warns only if the newest run was not applied', async () => {
  expect(await preview(NEWER, { run: NEWER })).toMatchObject({ ok: true, warnings: [] });
  expect(await preview(OLDER)).toMatchObject({ ok: true, warnings: [expect.stringContaining(`newer run ${NEWER}`)] });
});

it('refuses a required run that was not applied', async () => {
  await expect(preview(OLDER, { run: NEWER })).rejects.toThrow(`has applied run ${OLDER}, not ${NEWER}`);
});

it('accepts an earlier run only if the standby has the same data', async () => {
  const changed = (...changed: string[]) => ({ comparison: { state: 'earlier', changed } });
  expect(await preview(NEWER, { run: OLDER }, changed())).toMatchObject({ ok: true, warnings: [] });
  await expect(preview(NEWER, { run: OLDER }, changed('db'))).rejects.toThrow("'db' changed after it");
});

it('does not warn of a run that the pause has cancelled after the required one', async () => {
  expect(await preview(OLDER, { run: OLDER })).toMatchObject({ warnings: [] });
});

it('warns of a lagging source, also with a required run', async () => {
  const lagging = { lagMs: 61_000 };
  const warnings = [expect.stringContaining('later writes are missing')];
  expect(await standbyAt(NEWER, lagging)('standbyStatus')).toMatchObject({ warnings });
  expect(await preview(NEWER, { run: NEWER }, lagging)).toMatchObject({ warnings });
});

it('needs consent without any applied run, and then warns', async () => {
  await expect(preview(null)).rejects.toThrow('has not applied a whole run');
  expect(await preview(null, { acceptLoss: true })).toMatchObject({
    warnings: [expect.stringContaining('volumes may be missing')],
  });
});

it('gives a name that the source has used again to the newer volume', async () => {
  const { harness, stage, publish } = following();
  const id = stage('new', 2);
  const replica = { ...replicaOf('data', 2), volumeId: 'new' };
  harness.do({ type: 'recordReplica', standbyId, id, replica });
  harness.do(publish([id], []));
  const { volumes, warnings } = await preview(NEWER, {}, { harness });
  expect(volumes.map(({ name, oldId }) => [name, oldId])).toEqual([
    ['data', 'new'],
    ['data-earlier-data', 'data'],
    ['log', 'log'],
  ]);
  expect(warnings).toEqual([expect.stringContaining("becomes 'data-earlier-data'")]);
});
