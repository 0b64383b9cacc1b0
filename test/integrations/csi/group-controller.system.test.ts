/** The CSI group controller service over gRPC, against a real daemon. */
import { status } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { GROUP_LABEL } from '../../../src/base/index.ts';
import type { GroupSnapshot } from '../../../src/integrations/csi/messages.ts';
import { rebuildResources } from '../../../src/integrations/csi/replacements/from-labels.ts';
import { readInventory } from '../../../src/integrations/csi/replacements/inventory.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { block, fails, MIB, range, serveDriver, serveReplaced, shareDriver } from './driver.ts';

const csi = shareDriver();

async function create(name: string, request: object = {}): Promise<string> {
  const fields = { name, volumeCapabilities: [block()], capacityRange: range(MIB), ...request };
  return (await csi.controller.CreateVolume(fields)).volume!.volumeId;
}
const createPair = async (name: string) => [await create(`${name}-data`), await create(`${name}-log`)] as const;
const take = async (name: string, sources: readonly string[], parameters = {}, { groups } = csi) =>
  (await groups.CreateVolumeGroupSnapshot({ name, sourceVolumeIds: [...sources], parameters })).groupSnapshot!;
const referenceTo = ({ groupSnapshotId, snapshots }: GroupSnapshot) => ({
  groupSnapshotId,
  snapshotIds: snapshots.map(({ snapshotId }) => snapshotId),
});
const membersOf = async (name: string) =>
  (await csi.api('listVolumes')).map((each) => each.name).filter((each) => each.endsWith(`@${name}`));
const foreign = (id: string) => id.replace(csi.clusterId, 'f'.repeat(32));

async function withNbd<Value>(id: string, work: (client: NbdClient) => Promise<Value>): Promise<Value> {
  const { uri } = await csi.api('volumeUri', { name: (await csi.info(id)).name });
  const client = await NbdClient.connect(uri);
  return work(client).finally(() => client.close());
}
const write = (id: string, byte: number) => withNbd(id, (client) => client.write(0, Buffer.alloc(512, byte)));

describe('CreateVolumeGroupSnapshot', () => {
  it('takes one group, whose clones keep their data after its deletion', async () => {
    const sources = await createPair('db');
    for (const [place, id] of sources.entries()) await write(id, place + 1);
    const group = await take('monday', sources);
    for (const id of sources) await write(id, 9);
    const { groupSnapshotId, creationTime, snapshots } = group;
    const { labels } = await csi.info(snapshots[1]!.snapshotId);
    expect(group).toMatchObject({
      groupSnapshotId: `group-${csi.clusterId}-${labels[GROUP_LABEL]}`,
      readyToUse: true,
      snapshots: sources.map((sourceVolumeId) => ({ sourceVolumeId, groupSnapshotId, creationTime, sizeBytes: MIB })),
    });
    expect(await csi.groups.GetVolumeGroupSnapshot(referenceTo(group))).toEqual({ groupSnapshot: group });
    const clones: string[] = [];
    for (const snapshot of snapshots)
      clones.push(await create(`clone-${clones.length}`, { volumeContentSource: { snapshot } }));
    await csi.groups.DeleteVolumeGroupSnapshot(referenceTo(group));
    expect(await membersOf('monday')).toEqual([]);
    for (const [place, id] of clones.entries())
      expect((await withNbd(id, (client) => client.read(0, 512)))[0]).toBe(place + 1);
  });

  it('returns the same group to a retry, after an expansion, a rename and a deletion of its sources', async () => {
    const sources = await createPair('retried');
    const group = await take('tuesday', sources);
    await csi.controller.ControllerExpandVolume({ volumeId: sources[0], capacityRange: range(2 * MIB) });
    await csi.api('renameVolume', { name: 'retried-data', body: { name: 'renamed' } });
    expect(await take('tuesday', sources)).toEqual(group);
    await csi.controller.DeleteVolume({ volumeId: sources[1] });
    expect(await take('tuesday', sources.toReversed())).toEqual({ ...group, snapshots: group.snapshots.toReversed() });
    expect(await membersOf('tuesday')).toHaveLength(2);
  });

  it('takes one group for two controllers', async () => {
    const second = await serveDriver(csi.api);
    onTestFinished(second.stop);
    const sources = await createPair('raced');
    const [one, other] = await Promise.all([take('race', sources), take('race', sources, {}, { ...csi, ...second })]);
    expect(one).toEqual(other);
  });

  it('refuses a used name for other volumes, but not a name that only resembles it', async () => {
    const [[first, second], [third]] = [await createPair('used'), await createPair('unused')];
    await take('used-name', [first, second]);
    for (const sources of [[first], [third], [first, third], [first, second, third]])
      await fails(take('used-name', sources), status.ALREADY_EXISTS);
    expect(await membersOf('used-name')).toHaveLength(2);
    for (const name of ['used', 'USED-NAME']) expect((await take(name, [third])).snapshots).toHaveLength(1);
  });

  it('takes no snapshot for a request that it refuses', async () => {
    const [first, second] = await createPair('refused');
    await fails(take('', [first]), status.INVALID_ARGUMENT, 'lacks name');
    await fails(take('no', []), status.INVALID_ARGUMENT, 'lacks a source volume');
    await fails(take('a@no', [first]), status.INVALID_ARGUMENT, '"@"');
    await fails(take('a/no', [first]), status.INVALID_ARGUMENT);
    await fails(take('no', [first, first]), status.INVALID_ARGUMENT, 'twice');
    await fails(take('no', [first], { iops: '5' }), status.INVALID_ARGUMENT, 'unknown parameter iops');
    await fails(take('no', [first, `${csi.clusterId}-999999`]), status.NOT_FOUND);
    await fails(take('no', [first, foreign(second)]), status.FAILED_PRECONDITION, 'another cluster');
    const tooMany = Array.from({ length: 33 }, (_, number) => `${csi.clusterId}-${number}`);
    await fails(take('no', tooMany), status.FAILED_PRECONDITION, 'at most 32');
    const replaced = { ...csi, ...(await serveReplaced(csi.api)) };
    await fails(take('no', [first], {}, replaced), status.FAILED_PRECONDITION, 'outdated data');
    expect(await membersOf('no')).toEqual([]);
  });

  it('labels the members, so that they return as VolumeSnapshots after the loss of Kubernetes', async () => {
    const metadataOf = (kind: string, name: string) => ({
      [`csi.storage.k8s.io/${kind}/namespace`]: 'shop',
      [`csi.storage.k8s.io/${kind}/name`]: name,
    });
    const sources = [await create('claimed', { parameters: metadataOf('pvc', 'log') }), await create('unclaimed')];
    const { snapshots } = await take('labelled', sources, metadataOf('volumegroupsnapshot', 'friday'));
    const { items } = rebuildResources(await readInventory(csi.api), 'archipelago');
    expect(items.filter(({ kind }) => kind === 'VolumeSnapshot').map(({ metadata }) => metadata)).toEqual([
      { namespace: 'shop', name: 'friday-log' },
      { namespace: 'shop', name: `friday-${(await csi.info(snapshots[1]!.snapshotId)).id}` },
    ]);
  });
});

describe('a group', () => {
  it('is neither returned nor deleted with a wrong list of members, or by the id of another cluster', async () => {
    const sources = await createPair('listed');
    const { groupSnapshotId, snapshotIds } = referenceTo(await take('listed', sources));
    const other = referenceTo(await take('other', sources));
    for (const call of [csi.groups.GetVolumeGroupSnapshot, csi.groups.DeleteVolumeGroupSnapshot]) {
      await fails(call({ snapshotIds }), status.INVALID_ARGUMENT, 'lacks groupSnapshotId');
      await fails(call({ groupSnapshotId, snapshotIds: snapshotIds.slice(1) }), status.INVALID_ARGUMENT, 'omits');
      const both = [...snapshotIds, ...other.snapshotIds];
      await fails(call({ groupSnapshotId, snapshotIds: both }), status.INVALID_ARGUMENT, 'does not belong');
      const lost = { groupSnapshotId: foreign(groupSnapshotId), snapshotIds: snapshotIds.map(foreign) };
      await fails(call(lost), status.FAILED_PRECONDITION, 'another cluster');
    }
    await csi.controller.DeleteSnapshot({ snapshotId: groupSnapshotId });
    expect([...(await membersOf('listed')), ...(await membersOf('other'))]).toHaveLength(4);
  });

  it('is deleted after it has lost its first member, and any number of times', async () => {
    const group = referenceTo(await take('partial', await createPair('partial')));
    const snapshotId = group.snapshotIds[0]!;
    const { entries } = await csi.controller.ListSnapshots({ snapshotId });
    expect(entries).toMatchObject([{ snapshot: { groupSnapshotId: '' } }]);
    await csi.controller.DeleteSnapshot({ snapshotId });
    await fails(csi.groups.GetVolumeGroupSnapshot(group), status.NOT_FOUND, 'only 1 of');
    for (const request of [group, group, { groupSnapshotId: 'unknown' }]) {
      await csi.groups.DeleteVolumeGroupSnapshot(request);
      await fails(csi.groups.GetVolumeGroupSnapshot(request), status.NOT_FOUND, 'no group');
    }
    expect(await membersOf('partial')).toEqual([]);
  });

  it('stays whole while a member is protected, and returns from the trash with its id', async () => {
    await csi.api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
    const group = await take('kept', await createPair('kept'));
    await csi.api('protectVolume', { name: 'kept-log@kept' });
    await fails(csi.groups.DeleteVolumeGroupSnapshot(referenceTo(group)), status.FAILED_PRECONDITION, 'protected');
    const names = await membersOf('kept');
    expect(names).toHaveLength(2);
    await csi.api('unprotectVolume', { name: 'kept-log@kept' });
    for (let attempt = 0; attempt < 2; attempt++) await csi.groups.DeleteVolumeGroupSnapshot(referenceTo(group));
    for (const name of names) await csi.api('restoreFromTrash', { name });
    expect(await csi.groups.GetVolumeGroupSnapshot(referenceTo(group))).toEqual({ groupSnapshot: group });
  });
});
