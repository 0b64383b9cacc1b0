/** The events of a standby, and of its primary. */
import { plural } from '../../base/index.ts';
import type { Describers } from './description.ts';

export const STANDBY_EVENTS = {
  followStandby: ({ value: { schedule } }) => ({
    type: 'standby.started',
    message: `This cluster follows the schedule ${schedule} of another one`,
    details: { schedule },
  }),
  stopStandby: ({ value: { schedule } }) => ({
    type: 'standby.stopped',
    message: `The standby of the schedule ${schedule} was stopped`,
    details: { schedule },
  }),
  requestStandbyPass: null,
  reportStandby: null,
  reportBacklog: null,
  limitStandby: null,
  confirmStandby: null,
  checkpointReplica: null,
  markStandbySource: null,
  recordReplica: null,
  recordLineage: null,
  publishReplicas: null,
  retireReplicas: null,
  cloneReplicas: ({ value: ids }) => ({
    type: 'standby.cloned',
    message: `A drill has cloned ${plural(ids.length, 'volume')} of the standby`,
    details: { volumeCount: ids.length },
  }),
  beginPromotion: ({ value: { schedule } }) => ({
    type: 'standby.promoted',
    message: `The standby of the schedule ${schedule} was promoted`,
    details: { schedule },
  }),
  promoteReplica: null,
  noticePromotion: ({ command: { promotion }, value: { name } }) => ({
    type: 'schedule.superseded',
    message: `Cluster ${promotion.clusterId} has promoted its standby of the schedule ${name}`,
    details: { schedule: name, clusterId: promotion.clusterId },
  }),
  acceptPromotions: null,
  rememberPromotions: null,
} satisfies Partial<Describers>;
