/** What a failback does to the old volume, what it reports, and how an operator accepts that volume. */
import { expect, it } from 'vitest';
import { HEALTHY } from '../../../chaos/fixtures/health-facts.ts';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import { assessHealth } from '../../../src/api/health/assessment.ts';
import { CLAIM_LABEL, MOUNTED_LABEL, REPLACED_LABEL } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { doubtLabel } from '../../../src/registry/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { registryFacts } from '../../../src/services/health/registry-facts.ts';
import { id, MIB, NOON, ownedDisk } from '../../registry/harness.ts';
import { DEFINITION, replicaOf, STANDBY_ID as standbyId } from '../../registry/standby/support.ts';

const OLD = 'disk-replaced-abababab';
const REFUSAL = { message: expect.stringContaining("volume 'disk' replaced it") };

/** Volume 1, `disk`, has the snapshot `base`. The standby follows the volume 9 that was promoted from `sourceId`. */
function failingBack({ sourceId = '1' } = {}) {
  const harness = ownedDisk();
  const { registry } = harness;
  for (const node of ['a', 'b']) harness.startNode(node, { version: versionOf(LATEST_LEVEL) });
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const node = { node: 'a', livenessEpoch: registry.node('a')!.livenessEpoch };
  const labels = { vm: 'db', [CLAIM_LABEL]: 'shop/db' };
  harness.do({ type: 'label', id: id(1), labels });
  harness.acquire(id(1), 'a');
  harness.do({ type: 'followStandby', standby: DEFINITION });
  const staging = { source: { sizeBytes: MIB, blockSizeBytes: MIB }, hasOrigin: false, image: null, importer: node };
  const staged = harness.do({ type: 'stageVolume', name: 'hidden', ...staging, createdAt: NOON });
  harness.acquire(staged.id, 'a');
  const snapshot = harness.snapshot(staged.id, `${staged.name}@1`);
  const replica = replicaOf('disk', 1);
  const settings = {
    ...replica.settings,
    labels: { ...labels, [MOUNTED_LABEL]: '9 far 1 none' },
    restoredFrom: { clusterId: 'own', id: sourceId, backup: 'backup' },
  };
  harness.do({ type: 'recordReplica', standbyId, id: snapshot.id, replica: { ...replica, volumeId: '9', settings } });
  harness.do({ type: 'publishReplicas', standbyId, ids: [snapshot.id], expected: [] });
  const cluster = fakeClusterAccess({
    node: 'a',
    clock: systemClock,
    registry,
    propose: async (command) => registry.apply(command, 1000, 1).result,
    members: () => ['a'],
    methods: () => ({
      ...{ stats: () => [], storedBlocks: () => [], root: () => null, settle: () => undefined },
      ...{ sealLogs: () => undefined as never, release: () => void harness.release(id(1)) },
    }),
  });
  const { request } = localAdmin(adminHandlers(cluster, { config: { clusterId: 'own' } } as AdminOptions));
  return {
    ...{ harness, request, node },
    promote: (dryRun = false) => request('promoteStandby', { body: { dryRun, acceptLoss: true } }),
    accept: () => request('acceptVolume', { name: OLD, body: {} }),
    addClient: () => harness.do({ type: 'noteClients', ...node, attached: [id(1)], detached: [] }),
    findings: () =>
      assessHealth({ ...HEALTHY, ...registryFacts(registry, 'own', Date.parse(NOON)) })
        .findings.map(({ code }) => code)
        .filter((code) => code === 'replaced-volume-in-use' || code === 'standby-name-conflict'),
  };
}

it('lists the references and snapshots of the old volume, before, at and after the promotion', async () => {
  const { harness, node, promote, addClient } = failingBack();
  harness.do({ type: 'openFirmly', id: id(1), ...node, shared: false, sticky: true, force: false });
  addClient();
  for (const dryRun of [true, false, false]) {
    const { outdatedReferences, replacedVolumes } = await promote(dryRun);
    expect(outdatedReferences!.map(({ kind, reference, remote }) => [kind, reference, remote])).toEqual([
      ['definition', 'pinned/id:1/own', false],
      ['device', 'a', false],
      ['client', 'a', false],
      ['definition', 'pinned/id:9/primary', true],
      ['device', 'far', true],
      ['claim', 'shop/db', true],
    ]);
    expect(replacedVolumes).toEqual([{ id: '1', name: OLD, successor: 'disk', writable: false, snapshots: ['base'] }]);
    expect(harness.volume(id(1)).name).toBe(dryRun ? 'disk' : OLD);
  }
});

it('refuses each change of the data, also after a rename and without the label, until it is accepted', async () => {
  const { harness, request, node, promote, accept } = failingBack();
  await promote();
  await request('renameVolume', { name: OLD, body: { name: 'other' } });
  await request('labelVolume', { name: 'other', body: { [REPLACED_LABEL]: null } });
  await request('renameVolume', { name: 'other', body: { name: OLD } });
  const name = 'id:1';
  for (const attempt of [
    () => request('openVolume', { name, body: { shared: true } }),
    () => request('openVolume', { name, body: { sticky: true, force: true } }),
    () => request('lockVolume', { name }),
    () => request('resizeVolume', { name, body: { size: 512, shrink: true, force: true } }),
    () => request('revertVolume', { name, body: { snapshot: 'base' } }),
  ])
    await expect(attempt(), String(attempt)).rejects.toMatchObject(REFUSAL);
  // The request of a node that has missed the replacement.
  const { epoch } = harness.volume(id(1));
  harness.refuse({ type: 'revert', id: id(1), epoch, snapshotId: id(2) }, 'conflict', /replaced it/);
  harness.refuse({ type: 'resize', id: id(1), epoch, sizeBytes: 512, shrink: true }, 'conflict', /replaced it/);
  expect(await request('listVolumes', { query: { state: 'replaced' } })).toMatchObject([
    { name: OLD, replaced: { successor: 'disk' } },
  ]);

  expect(await accept()).toMatchObject({ warnings: [expect.stringContaining('backup schedule')] });
  expect(await request('listVolumes', { query: { state: 'replaced' } })).toEqual([]);
  harness.do({ type: 'lock', id: id(1), ...node });
  expect(await promote()).toMatchObject({ ok: true, replacedVolumes: [] });
});

it('leaves its name to a guest that may reconnect, until the promotion is repeated with force', async () => {
  const { harness, request, node, promote } = failingBack();
  const lostGuest = { id: id(1), name: 'disk', attached: false, bootId: null, event: 'lost' } as const;
  harness.do({ type: 'noteWriters', ...node, notes: [lostGuest] });
  const conflict = { state: 'conflict', problem: expect.stringMatching(/is reserved .* --force/) };
  for (const dryRun of [true, false, true])
    expect(await promote(dryRun)).toMatchObject({ ok: false, volumes: [conflict] });
  expect(await request('promoteStandby', { body: { dryRun: true, force: true } })).toMatchObject({ ok: true });
  expect(harness.registry.byName('disk')).toBeNull();
  expect(await request('promoteStandby', { body: { force: true } })).toMatchObject({
    ok: true,
    volumes: [{ name: 'disk', state: 'restored' }],
    replacedVolumes: [{ id: '1', name: OLD }],
  });
});

it('is not set aside if a client has attached since the check', () => {
  const { harness } = failingBack();
  const { epoch } = harness.volume(id(1));
  const replacement = { successor: 'disk', replacedAt: NOON };
  const command = { type: 'setAside', id: id(1), epoch, name: OLD, labels: {}, replacement } as const;
  harness.refuse(command, 'stale-epoch');
  harness.release(id(1));
  harness.acquire(id(1), 'b');
  harness.release(id(1));
  harness.refuse(command, 'stale-epoch');
});

it('stays replaced when an operator accepts the doubt of a recovery', async () => {
  const { harness, promote, accept } = failingBack();
  await promote();
  harness.do({ type: 'label', id: id(1), labels: doubtLabel('it may have grown') });
  expect(await accept()).toMatchObject({ replaced: {}, warnings: [expect.stringContaining('accept it again')] });
  expect(await accept()).toMatchObject({ labels: expect.not.objectContaining({ [REPLACED_LABEL]: 'primary-9' }) });
  expect(harness.volume(id(1)).replaced).toBeUndefined();
});

it('gives the mark to no snapshot or clone, and keeps it if the successor is removed', async () => {
  const { harness, request, promote } = failingBack();
  await promote();
  harness.acquire(id(1), 'a');
  harness.snapshot(id(1), 'rescue');
  await request('cloneSnapshot', { name: 'rescue', body: { name: 'rescued' } });
  await request('removeVolume', { name: 'disk' });
  expect(await request('listVolumes', { query: { state: 'replaced' } })).toMatchObject([{ name: OLD }]);
});

it.each(['before', 'after'])('returns from the trash as replaced if it was removed %s the promotion', async (when) => {
  const { harness, request, promote } = failingBack();
  await request('setTrashRetention', { body: { retentionMs: 60_000 } });
  harness.release(id(1));
  if (when === 'after') await promote();
  await request('removeVolume', { name: 'id:1' });
  await promote();
  await request('restoreFromTrash', { name: 'id:1', body: { name: 'again' } });
  await expect(request('lockVolume', { name: 'again' })).rejects.toMatchObject(REFUSAL);
});

it('explains why the successor cannot be reverted to a snapshot from before', async () => {
  const { request, promote } = failingBack();
  await promote();
  const revert = () => request('revertVolume', { name: 'disk', body: { snapshot: 'base' } });
  await expect(revert()).rejects.toThrow(`it belongs to the replaced volume '${OLD}'`);
  await request('removeVolume', { name: OLD });
  await expect(revert()).rejects.toThrow('it belongs to the removed volume id:1');
});

it.each([true, false])('warns of a client only while the old volume is writable: %s', async (isWritable) => {
  const { harness, node, promote, accept, addClient, findings } = failingBack();
  expect(await promote()).toMatchObject({ ok: true, replacedVolumes: [{ writable: false }] });
  // A volume that 0.6.0 has replaced has only the label.
  if (isWritable) harness.do({ type: 'markReplaced', id: id(1), replacement: null });
  harness.do({ type: 'noteClients', ...node, attached: [], detached: [id(1)] });
  expect(findings()).toEqual([]);
  addClient();
  expect(findings()).toEqual(isWritable ? ['replaced-volume-in-use'] : []);
  await accept();
  expect(findings()).toEqual([]);
});

it('reports a name that the promotion cannot free', async () => {
  expect(failingBack().findings()).toEqual([]);
  const { request, promote, findings } = failingBack({ sourceId: '77' });
  expect(findings()).toEqual(['standby-name-conflict']);
  expect(await promote(true)).toMatchObject({ ok: false });
  await request('renameVolume', { name: 'disk', body: { name: 'own' } });
  expect(findings()).toEqual([]);
});
