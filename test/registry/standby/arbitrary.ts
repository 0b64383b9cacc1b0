/** The commands of a standby, for the random histories of `../arbitrary.ts`. */
import type { VolumeId } from '../../../src/base/index.ts';
import type { Command, Registry } from '../../../src/registry/index.ts';
import { NOON } from '../harness.ts';
import { DEFINITION, publicationOf, replicaOf, STANDBY_ID } from './support.ts';

export const STANDBY_TYPES = [
  'followStandby',
  'stopStandby',
  'requestStandbyPass',
  'reportStandby',
  'reportBacklog',
  'limitStandby',
  'confirmStandby',
  'checkpointReplica',
  'recordReplica',
  'markStandbySource',
  'recordLineage',
  'publishReplicas',
  'retireReplicas',
  'cloneReplicas',
  'beginPromotion',
  'promoteReplica',
  'noticePromotion',
  'acceptPromotions',
  'rememberPromotions',
] as const;

type StandbyType = (typeof STANDBY_TYPES)[number];

export const isStandbyType = (type: string): type is StandbyType => STANDBY_TYPES.includes(type as StandbyType);

export function standbyCommandFor(
  type: StandbyType,
  { volume, name, flag, scheduleId }: { volume: VolumeId; name: string; flag: boolean; scheduleId: string },
  registry: Registry,
): Command {
  const standbyId = STANDBY_ID;
  const hidden = [...registry.records()].find(({ kind, importer }) => kind === 'snapshot' && importer)?.id ?? volume;
  const ids = registry.replicas().map(({ id }) => id);
  const report = {
    ...{ standbyId, clusterId: 'primary', applied: null, problem: null, newestRun: null },
    ...{ isWaiting: flag, finishedPass: 1, isRecorded: flag },
  };
  const fields = {
    followStandby: { standby: DEFINITION },
    stopStandby: { standbyId, removesReplicas: flag },
    requestStandbyPass: { standbyId },
    reportStandby: report,
    reportBacklog: { ...report, backlog: { groups: [], moreGroups: volume, updatedPass: 1 } },
    limitStandby: { standbyId, bytesPerSecond: flag ? volume : null },
    confirmStandby: { standbyId },
    checkpointReplica: { standbyId, id: hidden, replica: replicaOf(name, 1), copied: { offsetBytes: 1, dataBytes: 1 } },
    recordReplica: { standbyId, id: hidden, replica: replicaOf(name, 1) },
    markStandbySource: { standbyId, allowPlain: flag },
    recordLineage: { id: ids[0] ?? hidden, lineage: { handles: [name], predecessors: [] } },
    publishReplicas: { standbyId, ids: [hidden], expected: ids },
    retireReplicas: { standbyId, ids },
    cloneReplicas: { ids, suffix: name, labels: {}, createdAt: NOON },
    beginPromotion: { standbyId, promotedAt: NOON },
    promoteReplica: { standbyId, volume: publicationOf(ids[0] ?? volume, name) },
    noticePromotion: { scheduleId, promotion: { id: name, clusterId: 'other', noticedAt: NOON } },
    acceptPromotions: { scheduleId, ids: [name] },
    rememberPromotions: { promotions: [{ id: name, clusterId: 'other', isAccepted: flag }] },
  }[type];
  return { type, ...fields } as Command;
}
