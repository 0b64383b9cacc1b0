import type { VolumeId } from '../../../src/base/index.ts';
import { NOON } from '../harness.ts';

export const STANDBY_ID = 'ab'.repeat(8);
export const DEFINITION = {
  ...{ standbyId: STANDBY_ID, target: { location: '/target', id: 'target' }, schedule: 'mirror' },
  ...{ clusterId: 'primary', createdAt: NOON },
};

const settingsOf = (name: string) => ({
  ...{ name, labels: { vm: 'db' }, accountId: null, limits: null, protected: false, access: [] },
  ...{ createdAt: NOON, restoredFrom: null },
});

export const replicaOf = (name: string, snapshotId: number, content = `${name} ${snapshotId}`) => ({
  ...{ clusterId: 'primary', schedule: 'mirror', volumeId: name, backup: `backup ${snapshotId}`, run: 'run' },
  ...{ snapshotId, snapshotAt: NOON, content, family: name, settings: settingsOf(name) },
});

export const publicationOf = (id: VolumeId, name: string) => ({ ...settingsOf(name), id, lostAt: null });
