/** Snapshots of several volumes at one instant. */
import { queryFlag, volumeName } from '../fields.ts';
import type { Operations } from '../operation.ts';
import { volumeOperations } from './volumes.ts';

export const MAX_GROUP_VOLUMES = 32;

export const groupSnapshotOperations = {
  snapshotGroup: {
    route: 'POST /v1/snapshot-groups',
    summary: 'Take crash-consistent snapshots of several volumes at one instant, all or none',
    role: 'operator',
    status: 201,
    query: (z) =>
      z.strictObject({ ifMissing: queryFlag(z, 'if all the snapshots exist and belong to one group, return them') }),
    body: (z) =>
      z.strictObject({
        suffix: volumeName(z).describe('each snapshot is named VOLUME@SUFFIX'),
        volumes: z.array(volumeName(z)).min(1).max(MAX_GROUP_VOLUMES),
      }),
    response: (z) => z.array(volumeOperations.snapshotVolume.response(z)).describe('in the order of `volumes`'),
  },
} as const satisfies Operations;
