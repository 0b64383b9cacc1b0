/** The assessment of a node that sends none. */
import { expect, it } from 'vitest';
import { clusterOf, HEALTHY } from '../../../chaos/fixtures/health-facts.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { healthOf } from '../../../src/api/client/health.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';

const failedCycle = (code: string) => ({ collectionStatus: { last: { error: { code, message: 'planted' } } } });

it.each<[string, object, string[]]>([
  ['no fault', {}, []],
  ['a failed GC cycle', failedCycle('corrupt'), ['gc-failing']],
  ['a cancelled GC cycle', failedCycle('cancelled'), []],
  ['a missing route', { clusterSummary: new ArchipelagoError('not-found', '') }, []],
  ['a timeout', { scrubStatus: new ArchipelagoError('timeout', '') }, ['check-failed']],
  ['no response of the leader', { diagnostics: { gc: {}, nodes: [] } }, ['check-failed']],
])('with %s', async (_, changes, codes) => {
  const responses: Record<string, unknown> = {
    clusterSummary: HEALTHY.summary,
    diagnostics: { gc: { pending: false }, nodes: [{ name: 'n1', gcIntervalMs: 1 }] },
    scrubStatus: HEALTHY.scrub,
    listSchedules: [],
    collectionStatus: HEALTHY.gc,
    ...changes,
  };
  const request = async (id: string) =>
    responses[id] instanceof Error ? Promise.reject(responses[id]) : responses[id];
  const { findings } = await healthOf(clusterOf([{ version: '0.4.0' }]), request as AdminRequest, HEALTHY.nowMs);
  expect(findings.map(({ code }) => code)).toEqual([...codes, 'check-unsupported']);
});
