/** The health of a former primary that follows its successor. */
import { expect, it } from 'vitest';
import { HEALTHY } from '../../../chaos/fixtures/health-facts.ts';
import { assessHealth } from '../../../src/api/health/assessment.ts';
import { registryFacts } from '../../../src/services/health/registry-facts.ts';
import { scheduleMetrics } from '../../../src/services/schedules/metrics.ts';
import { definition, id, NOON } from '../../registry/harness.ts';
import { following } from '../../registry/standby/following.ts';
import { DEFINITION, STANDBY_ID as standbyId } from '../../registry/standby/support.ts';

function supersededBy(clusterId: string, settings = {}) {
  const { harness } = following();
  const labels = { site: 'mirror' };
  harness.do({ type: 'label', id: id(1), labels });
  const schedule = { ...definition('mirror'), labels, ...settings };
  const { scheduleId } = harness.do({ type: 'createSchedule', schedule });
  harness.do({ type: 'noticePromotion', scheduleId, promotion: { id: 'one', clusterId, noticedAt: NOON } });
  const setClients = (hasClients: boolean) => {
    const { livenessEpoch } = harness.registry.node('a')!;
    const [attached, detached] = hasClients ? [[id(1)], []] : [[], [id(1)]];
    harness.do({ type: 'noteClients', node: 'a', livenessEpoch, attached, detached });
  };
  setClients(false);
  const findings = () =>
    assessHealth({ ...HEALTHY, ...registryFacts(harness.registry, 'own', Date.parse(NOON)) })
      .findings.map(({ code }) => code)
      .filter((code) => code.startsWith('schedule-'));
  return { harness, setClients, findings };
}

it('reports a superseded schedule only while its volumes have clients', () => {
  const { setClients, findings } = supersededBy(DEFINITION.clusterId);
  expect(findings()).toEqual([]);
  setClients(true);
  expect(findings()).toEqual(['schedule-superseded']);
});

it('reports it if the standby follows another cluster, or no longer follows', () => {
  expect(supersededBy('third').findings()).toEqual(['schedule-superseded']);
  const { harness, findings } = supersededBy(DEFINITION.clusterId);
  harness.do({ type: 'beginPromotion', standbyId, promotedAt: NOON });
  expect(findings()).toEqual(['schedule-superseded']);
});

it('reports a schedule of the whole site, whose objects get no backup either', () => {
  expect(supersededBy(DEFINITION.clusterId, { labels: {}, all: true }).findings()).toEqual(['schedule-superseded']);
});

it('has no metric for the failed run that found the promotion', () => {
  const [schedule] = supersededBy(DEFINITION.clusterId).harness.registry.schedules.values();
  const last = { succeeded: 0, failures: [{}] };
  const samples = (of: object) =>
    scheduleMetrics([{ ...of, last } as never]).flatMap((family) =>
      /last_run/.test(family.name) ? family.values : [],
    );
  expect(samples(definition('other'))).toHaveLength(3);
  expect(samples(schedule!)).toEqual([]);
});
