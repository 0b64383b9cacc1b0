/** What the clean-up decides about volumes, snapshots and users. The registry is real, and the maps are only roots. */
import { expect, it } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import { handleOf } from '../../../src/backup/handles.ts';
import {
  BACKUP_BASE_LABEL,
  backupSnapshotName,
  CLAIM_LABEL,
  DRILL_LABEL,
  DRILL_SOURCE_LABEL,
  type PageRef,
  REPLACED_LABEL,
  type VolumeId,
} from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { digestOfUsers } from '../../../src/registry/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { belongsToSite } from '../../../src/services/backups/descriptions.ts';
import { covers } from '../../../src/services/schedules/selection.ts';
import { MIB, NOON, RegistryHarness } from '../../registry/harness.ts';
import { DEFINITION, publicationOf, replicaOf, STANDBY_ID as standbyId } from '../../registry/standby/support.ts';

const SOURCE = handleOf('primary', '9');
const ACCOUNT_ID = 'ef'.repeat(8);
const spared = (reason: string) => ({ state: 'spared', reason: expect.stringContaining(reason) });
const LAST_COPY = spared('may be the last copy');
const PLANNED = { state: 'planned' };

/** A standby of `primary`. The tests fill `holdings` with what its target has. */
function standby({ isFollowing = true } = {}) {
  const harness = new RegistryHarness();
  const { registry } = harness;
  harness.startNode('a', { version: versionOf(LATEST_LEVEL) });
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  if (isFollowing) harness.do({ type: 'followStandby', standby: DEFINITION });
  const roots = new Map<number, PageRef>();
  const contentRoots: PageRef[] = [];
  const holdings = { backups: [] as string[], users: [] as string[], schedules: [] };
  const write = (id: VolumeId) => {
    const root = { generation: harness.reserve(id), sequence: 1, checksum: 0, blocks: 1 };
    roots.set(id, root);
    return root;
  };
  /** Writes the volume, and takes a snapshot. */
  function snapshot(id: VolumeId, name: string, labels = {}) {
    const root = write(id);
    const held = { id, epoch: harness.volume(id).epoch, generation: root.generation };
    const taken = harness.do({ type: 'snapshot', ...held, name, root, createdAt: NOON });
    return Object.keys(labels).length === 0 ? taken : harness.do({ type: 'label', id: taken.id, labels });
  }
  function stage() {
    const importer = { node: 'a', livenessEpoch: harness.lifeOf('a') };
    const staging = { source: { sizeBytes: MIB, blockSizeBytes: MIB }, hasOrigin: false, image: null, importer };
    const { id } = harness.do({ type: 'stageVolume', name: 'hidden', ...staging, createdAt: NOON });
    harness.acquire(id, 'a');
    return id;
  }
  /** Adds the replica of a volume that was promoted from the backup `continued` of this one. */
  function followSuccessor(predecessorId: VolumeId) {
    const { id } = snapshot(stage(), 'hidden@1');
    const replica = { ...replicaOf('disk', 1), volumeId: '9' };
    const restoredFrom = { clusterId: 'own', id: String(predecessorId), backup: 'continued' };
    const settings = { ...replica.settings, restoredFrom };
    harness.do({ type: 'recordReplica', standbyId, id, replica: { ...replica, settings } });
    harness.do({ type: 'publishReplicas', standbyId, ids: [id], expected: [] });
  }
  /** Restores `disk` from volume 9, and on request `disk@old` from its snapshot 10. */
  function restore({ isPromoted = false, labels = {}, withSnapshot = false, backup = 'own' } = {}) {
    const id = stage();
    const from = (id: string) => ({ restoredFrom: { clusterId: 'primary', id, backup: `${backup} of ${id}` } });
    const old = withSnapshot ? [{ ...publicationOf(snapshot(id, 'hidden@1').id, 'disk@old'), ...from('10') }] : [];
    const restoredState = { snapshotAt: NOON, root: write(id), sizeBytes: MIB, isPromoted };
    const volume = { ...publicationOf(id, 'disk'), ...from('9'), labels, restoredState };
    harness.do({ type: 'publishVolumes', members: [volume, ...old] });
    return id;
  }
  function setAside(id: VolumeId, backup?: string) {
    harness.release(id);
    const replacement = { successor: 'disk', replacedAt: NOON, ...(backup && { backup }) };
    const { epoch } = harness.volume(id);
    harness.do({ type: 'setAside', id, epoch, name: 'aside', labels: { [REPLACED_LABEL]: SOURCE }, replacement });
  }
  const removals: unknown[] = [];
  const cluster = fakeClusterAccess({
    ...{ node: 'a', clock: systemClock, registry, members: () => ['a'] },
    propose: async (command) => registry.apply(command, 1000, 1).result,
    methods: () => ({
      stats: () => [],
      roots: ({ id }) => [...contentRoots, roots.get(id) ?? null],
      remove(request) {
        removals.push(request);
        return { blocks: 1 } as never;
      },
    }),
  });
  const options = { config: { clusterId: 'own' }, backupProcesses: { run: async () => holdings } };
  const { request } = localAdmin(adminHandlers(cluster, options as unknown as AdminOptions));
  const cleanUp = async (body: object) => (await request('cleanUpStandby', { body })).items;
  const plan = (...discard: string[]) => cleanUp({ dryRun: true, discard, acceptLoss: discard.length > 0 });
  return {
    harness,
    holdings,
    roots,
    contentRoots,
    removals,
    write,
    snapshot,
    followSuccessor,
    restore,
    setAside,
    request,
    cleanUp,
    plan,
  };
}

it('removes a restored volume only while it is unwritten, and the target has a backup of its source', async () => {
  const { harness, holdings, write, restore, plan } = standby();
  const id = restore();
  holdings.backups = [handleOf('primary', '8')];
  expect(await plan()).toMatchObject([LAST_COPY]);
  holdings.backups = [SOURCE];
  expect(await plan()).toMatchObject([{ name: 'disk', origin: 'restored', ...PLANNED }]);
  harness.resize(id, 2 * MIB);
  expect(await plan()).toMatchObject([spared('written since')]);
  harness.resize(id, MIB, true);
  write(id);
  expect(await plan()).toMatchObject([spared('written since')]);
});

it('reports no write after a merge, and accepts a confirmation from before it', async () => {
  const { holdings, roots, contentRoots, removals, write, restore, cleanUp, plan } = standby();
  holdings.backups = [SOURCE];
  const id = restore();
  const [root, only] = [roots.get(id)!, (await plan()).map(({ key }) => key)];
  contentRoots.push(root);
  write(id);
  expect(await cleanUp({ only })).toMatchObject([{ state: 'removed' }]);
  expect(removals).toMatchObject([{ unchanged: { root } }]);
});

it('spares a promoted volume that has no successor, unless it is discarded', async () => {
  const { holdings, restore, plan } = standby();
  holdings.backups = [SOURCE];
  restore({ isPromoted: true });
  expect(await plan()).toMatchObject([LAST_COPY]);
  expect(await plan('disk')).toMatchObject([PLANNED]);
});

it('discards a last copy only if its loss is accepted, and accepts no loss in general', async () => {
  const { holdings, removals, restore, cleanUp } = standby();
  restore();
  const refusal = { code: 'conflict', hint: expect.stringContaining('--i-accept-loss') };
  for (const dryRun of [true, false])
    await expect(cleanUp({ dryRun, discard: ['disk'] })).rejects.toMatchObject(refusal);
  await expect(cleanUp({ acceptLoss: true })).rejects.toThrow('needs --discard');
  expect(removals).toEqual([]);
  holdings.backups = [SOURCE];
  expect(await cleanUp({ discard: ['disk'] })).toMatchObject([{ state: 'removed' }]);
});

it('links a drill to its source by identity, and not by name, once its replica is gone', async () => {
  const { harness, holdings, roots, snapshot, followSuccessor, request, plan } = standby();
  followSuccessor(1 as VolumeId);
  const { volumes } = await request('drillStandby', { body: { suffix: '-drill' } });
  const { labels } = harness.volume(Number(volumes[0]!.id) as VolumeId);
  const source = labels[DRILL_SOURCE_LABEL]!.replace(/^\d+ /, '');
  const origin = harness.create('origin').id;
  harness.acquire(origin, 'a');
  const { id: snapshotId, root } = snapshot(origin, 'origin@1');
  const { id } = harness.do({ type: 'clone', snapshotId, name: 'disk2-drill', sizeBytes: null, createdAt: NOON });
  roots.set(id, root!);
  const planWith = (value: string | null) => {
    harness.do({ type: 'label', id, labels: { [DRILL_LABEL]: 'true', [DRILL_SOURCE_LABEL]: value } });
    return plan().then((items) => items.find(({ name }) => name === 'disk2-drill'));
  };
  for (const value of [null, `1 ${source}`, `${id} removed backup`])
    expect(await planWith(value)).toMatchObject(LAST_COPY);
  expect(await planWith(`${id} ${source}`)).toMatchObject(PLANNED);
  holdings.backups = ['removed'];
  expect(await planWith(`${id} removed backup`)).toMatchObject(PLANNED);
});

it('does not take a promoted volume for a drill because of its label', async () => {
  const { restore, plan } = standby({ isFollowing: false });
  restore({ isPromoted: true, labels: { [DRILL_LABEL]: 'true' } });
  expect(await plan()).toEqual([]);
});

it('removes a restored snapshot only while the target has it, or if it is discarded', async () => {
  const { holdings, restore, plan } = standby();
  restore({ withSnapshot: true });
  holdings.backups = [SOURCE];
  expect(await plan()).toMatchObject([PLANNED, { name: 'disk@old', ...LAST_COPY }]);
  for (const name of ['disk', 'disk@old']) expect(await plan(name)).toMatchObject([PLANNED, PLANNED]);
  holdings.backups.push(handleOf('primary', '10'));
  expect(await plan()).toMatchObject([PLANNED, PLANNED]);
});

it('spares an older copy until its successor has been restored', async () => {
  const { holdings, restore, setAside, plan } = standby({ isFollowing: false });
  setAside(restore());
  holdings.backups = [SOURCE];
  expect(await plan()).toMatchObject([{ name: 'aside', ...LAST_COPY }]);
  restore({ backup: 'newer' });
  expect(await plan()).toMatchObject([{ name: 'aside', ...PLANNED }]);
});

/** The volume `aside` has the data of its last backup. Its successor continues the backup `continued`. */
function replaced(lastBackup: string) {
  const site = standby();
  const { id } = site.harness.create('disk');
  site.harness.acquire(id, 'a');
  site.holdings.backups = ['continued', handleOf('own', String(site.snapshot(id, 'disk@before').id))];
  site.snapshot(id, backupSnapshotName('disk', '1'.repeat(16)), { [`${BACKUP_BASE_LABEL}target`]: lastBackup });
  return { ...site, id, replace: () => site.setAside(id, 'continued') };
}

it('removes a replaced volume with diverged writes only while the target has them', async () => {
  const { holdings, replace, plan } = replaced('diverged');
  replace();
  expect(await plan()).toMatchObject([spared('only backup diverged had')]);
  holdings.backups.push('diverged');
  expect(await plan()).toMatchObject([PLANNED, { name: 'disk@before', ...PLANNED }]);
});

it('spares a replaced volume whose successor and backups are gone, and a snapshot that no backup has', async () => {
  const { holdings, replace, plan } = replaced('continued');
  replace();
  holdings.backups = [];
  expect(await plan()).toMatchObject([LAST_COPY]);
  holdings.backups = [SOURCE];
  expect(await plan()).toMatchObject([PLANNED, { name: 'disk@before', ...LAST_COPY }]);
});

it('removes a superseded volume unless a claim needs it, and never the replica of its successor', async () => {
  const { harness, id, followSuccessor, plan } = replaced('continued');
  followSuccessor(id);
  expect(await plan()).toMatchObject([{ name: 'disk', origin: 'superseded', ...PLANNED }, { name: 'disk@before' }]);
  harness.do({ type: 'label', id, labels: { [CLAIM_LABEL]: 'shop/db' } });
  expect(await plan()).toMatchObject([spared('Kubernetes claim')]);
});

it('spares a written restored volume although it has a backup of its own', async () => {
  const { holdings, snapshot, restore, plan } = standby();
  snapshot(restore(), backupSnapshotName('disk', '1'.repeat(16)), { [`${BACKUP_BASE_LABEL}target`]: 'later' });
  holdings.backups = [SOURCE, 'later'];
  expect(await plan()).toMatchObject([spared('written since its restore')]);
});

it('lists nothing that a promoted standby has restored', async () => {
  const { harness, holdings, restore, plan } = standby();
  holdings.backups = [SOURCE];
  harness.do({ type: 'beginPromotion', standbyId, promotedAt: NOON });
  restore();
  expect(await plan()).toEqual([]);
});

it('spares a snapshot with writes that its reverted volume lacks', async () => {
  const { id, roots, snapshot, replace, plan } = replaced('continued');
  const backedUp = roots.get(id)!;
  snapshot(id, 'disk@later');
  roots.set(id, backedUp);
  replace();
  expect(await plan()).toMatchObject([PLANNED, PLANNED, { name: 'disk@later', ...spared('no longer has') }]);
});

it('spares what is protected, and the origin of a clone', async () => {
  const { harness, id, replace, plan } = replaced('continued');
  replace();
  const snapshotId = harness.registry.byName('disk@before')!.id;
  harness.do({ type: 'clone', snapshotId, name: 'clone', sizeBytes: null, createdAt: NOON });
  expect(await plan()).toMatchObject([PLANNED, spared("origin of 'clone'")]);
  harness.do({ type: 'protect', id, isProtected: true });
  expect(await plan('aside')).toMatchObject([spared('protected')]);
});

it('moves a volume to the trash only in the state that was confirmed', async () => {
  const { holdings, removals, write, restore, cleanUp, plan } = standby();
  holdings.backups = [SOURCE];
  const id = restore();
  const confirm = async () => ({
    only: (await plan('disk')).map(({ key }) => key),
    discard: ['disk'],
    acceptLoss: true,
  });
  const outdated = await confirm();
  const root = write(id);
  expect(await cleanUp(outdated)).toMatchObject([spared('since the listing')]);
  expect(await cleanUp(await confirm())).toMatchObject([{ state: 'removed' }]);
  expect(removals).toMatchObject([{ id, unchanged: { root }, trash: { retentionMs: 7 * 24 * 3_600_000 } }]);
});

it('leaves a replaced volume out of site backups', () => {
  const { harness, id, replace } = replaced('continued');
  const isBackedUp = (record = harness.volume(id)) => [
    covers({ labels: {}, all: true }, record),
    belongsToSite(harness.registry, record),
  ];
  expect(isBackedUp()).toEqual([true, true]);
  replace();
  expect(isBackedUp()).toEqual([false, false]);
});

it('removes the users of an account only if they are unchanged, and a backup has each', async () => {
  const { harness, holdings, plan } = standby();
  const { registry } = harness;
  const identity = { name: 'anna', accountId: ACCOUNT_ID };
  const copy = { clusterId: 'primary', backupAt: NOON };
  const addUser = (name: string, changedAtMs: number) => {
    const users = [{ account: 'anna', name, role: 'owner', keyHash: 'hash', changedAtMs } as const];
    harness.do({ type: 'addRestoredUsers', ...identity, users, tokenSecret: 'ab'.repeat(32), isLast: true });
  };
  harness.do({ type: 'reserveAccount', ...identity, replaces: null });
  harness.do({ type: 'markAccountCopies', accounts: [{ ...identity, copy }] });
  for (const name of ['admin', 'carl']) addUser(name, 1);
  holdings.users = [`${ACCOUNT_ID}:admin`, 'other:carl'];
  expect(await plan()).toMatchObject([LAST_COPY]);
  holdings.users.push(`${ACCOUNT_ID}:carl`, `${ACCOUNT_ID}:dora`);
  expect(await plan()).toMatchObject([{ kind: 'account', ...PLANNED }]);
  addUser('dora', Date.parse(NOON) + 1);
  expect(await plan()).toMatchObject([spared('dora was added or changed here')]);
  // The next restore must still compare its temporary URL keys and groups.
  harness.do({ type: 'removeRestoredUsers', name: 'anna', expected: digestOfUsers(registry.usersOf('anna')) });
  expect(registry.account('anna')).toMatchObject({ reserved: true, copy });
});
