import type { VolumeId } from '../../../src/base/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { MIB, NOON, ownedDisk } from '../harness.ts';
import { DEFINITION, replicaOf, STANDBY_ID as standbyId } from './support.ts';

export const version = versionOf(LATEST_LEVEL);

/** The standby has replicas of the group `data` and `log`. */
export function following() {
  const harness = ownedDisk();
  for (const node of ['a', 'b']) harness.startNode(node, { version });
  for (let level = 2; level <= LATEST_LEVEL; level++) harness.do({ type: 'raiseLevel', level });
  harness.do({ type: 'followStandby', standby: DEFINITION });
  const stage = (name: string, instant: number) => {
    const importer = { node: 'a', livenessEpoch: harness.registry.node('a')!.livenessEpoch };
    const staging = { source: { sizeBytes: MIB, blockSizeBytes: MIB }, hasOrigin: false, image: null, importer };
    const volume = harness.do({ type: 'stageVolume', name: `hidden-${name}${instant}`, ...staging, createdAt: NOON });
    harness.acquire(volume.id, 'a');
    const { id } = harness.snapshot(volume.id, `${volume.name}@1`);
    harness.do({ type: 'recordReplica', standbyId, id, replica: replicaOf(name, instant) });
    return id;
  };
  const publish = (ids: VolumeId[], expected: VolumeId[]) =>
    ({ type: 'publishReplicas', standbyId, ids, expected }) as const;
  const first = [stage('data', 1), stage('log', 1)];
  harness.do(publish(first, []));
  const states = () =>
    harness
      .reload()
      .replicas()
      .map(({ replica, protected: isProtected = false }) => `${replica.content} ${replica.state} ${isProtected}`);
  return { harness, stage, publish, first, states };
}
