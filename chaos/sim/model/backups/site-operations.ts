/** Backups of the whole site, their restore on a new cluster, and the restore of one object in place. */
import { isDeepStrictEqual } from 'node:util';
import type { SiteRestore, SiteRestoreRequest } from '../../../../src/api/backups/site.ts';
import { createSiteBackup } from '../../../../src/backup/site/create.ts';
import { restoreSite } from '../../../../src/backup/site/restore.ts';
import { CONTAINER, checkDisk, checkObject, labelsOf, OBJECT_NAMES } from '../checks.ts';
import { Cluster } from '../cluster/cluster.ts';
import { ACCOUNT } from '../cluster/gateway.ts';
import { collect, raiseLevel } from '../operations/maintenance.ts';
import { FAILED, type Operation, Run } from '../run.ts';
import { watchScopedCycles } from '../scoped-cycles.ts';
import { command, type Disturbance, quietCommand } from './commands.ts';
import type { SiteRun } from './target.ts';
import {
  anyChunkSize,
  BACKUP_POINTS,
  checkLeftovers,
  checkTarget,
  interfere,
  perform,
  RESTORE_POINTS,
  sometimes,
} from './volume-operations.ts';

async function backUpSite(run: Run): Promise<void> {
  const { model } = run;
  const { hasContainer } = model;
  let disks = structuredClone([...model.disks.values()]);
  const objects = [...model.objects];
  run.note('backup create --all');
  const disturbance = sometimes(run, [...BACKUP_POINTS, 'connect', 'write chunks'], async () => {
    const mayFail = await interfere(run);
    disks = disks.filter((disk) => isDeepStrictEqual(disk, model.disks.get(disk.id)));
    objects.push(...model.objects);
    return mayFail;
  });
  const request = { chunkSize: anyChunkSize(run) };
  const backup = await command(
    run,
    async (context, mayFail) => {
      const result = await createSiteBackup(request, context);
      if (!result.ok && !mayFail()) run.violate('available', `the backup fails: ${JSON.stringify(result.failures)}`);
      return result;
    },
    { disturbance, mayFail: run.mayFail('write') },
  );
  if (backup !== FAILED && backup.ok) {
    const backups = backup.backups.map(({ id }) => id);
    run.remark(`run ${backup.run!.id}`);
    model.target.runs.set(backup.run!.id, { disks, objects, hasContainer, backups });
    for (const id of backups) model.target.backups.add(id);
  }
  await checkTarget(run);
}

async function restoreOnNewSite(run: Run): Promise<void> {
  const [id, expected] = run.pick([...run.model.target.runs].slice(run.random.chance(0.6) ? -1 : 0)) ?? [];
  if (expected === undefined) return;
  run.note('backup restore --all', `of run ${id}, on a new cluster`);
  const cluster = new Cluster({ ...run.cluster.settings, clusterId: 'b'.repeat(32) });
  const site = new Run(cluster, run);
  const scopedCycles = watchScopedCycles(site);
  try {
    cluster.faults.isExact = run.random.chance(0.5);
    await cluster.time.pass(run.cluster.time.scheduler.nowMs);
    for (let count = 0; count < 2; count++) await site.succeed(cluster.start(cluster.newName()));
    await raiseLevel(site);
    const request = { all: true, run: id };
    const disturbance = { points: RESTORE_POINTS, meanwhile: () => collect(site).then(() => false) };
    for (let count = run.random.below(3); count > 0; count--) await restore(site, request, disturbance);
    const result = await quietCommand(site, (context) => restoreSite(request, context));
    if (!result.ok) run.violate('restorable', `the restore fails: ${JSON.stringify(result)}`);
    addRestoredDisks(site, result, expected);
    await checkLeftovers(site);
    // Blocks that are shared again must survive a change or the removal of one of their users.
    for (const name of ['write', 'remove', 'gc run']) if (run.random.chance(0.5)) await perform(site, name);
    for (const disk of site.model.disks.values()) await checkDisk(site, disk);
    for (const name of OBJECT_NAMES) {
      Object.assign(site.model, { hasContainer: expected.hasContainer, objects: expected.objects });
      await checkObject(site, name);
      if (site.model.objects[0]!.get(name)?.isSnapshotCopy) run.count('restored copy of a snapshot');
    }
    scopedCycles.check();
  } finally {
    scopedCycles.stop();
    for (const name of cluster.names) cluster.kill(name);
  }
}

function restore(run: Run, request: SiteRestoreRequest, disturbance: Disturbance | undefined) {
  return command(run, (context) => restoreSite(request, context), { disturbance });
}

function addRestoredDisks(site: Run, { volumes }: SiteRestore, { disks }: SiteRun): void {
  const { model, registry } = site;
  const recordOf = (name: string) => registry.byName(name) ?? site.violate('restorable', `${name} was not restored`);
  for (const { name, backup } of volumes) {
    const { id, kind, originId, protected: isProtected = false } = recordOf(name);
    const { cells, sizeBytes } = model.target.contents.get(backup)!;
    model.addDisk({ id, kind, name, originId, sizeBytes, isProtected, labels: labelsOf(recordOf(name)) }, cells);
  }
  for (const disk of disks) {
    const record = recordOf(disk.name);
    const origin = disks.find(({ id }) => id === disk.originId);
    const oldId = Number(volumes.find(({ name }) => name === disk.name)?.oldId);
    const found = [
      oldId,
      record.kind,
      record.sizeBytes,
      labelsOf(record),
      !!record.protected,
      origin && record.originId,
    ];
    const wanted = [
      disk.id,
      disk.kind,
      disk.sizeBytes,
      disk.labels,
      !!disk.isProtected,
      origin && recordOf(origin.name).id,
    ];
    if (!isDeepStrictEqual(found, wanted))
      site.violate('restorable', `${disk.name} is restored as ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`);
    if (origin?.kind === 'snapshot') site.count('restored clone');
  }
}

/** A restore creates an absent object, and leaves any other alone. */
async function restoreObject(run: Run): Promise<void> {
  const { model } = run;
  const [id, expected] = run.pick([...model.target.runs].filter(([, { objects }]) => objects[0]!.size > 0)) ?? [];
  const name = run.pick(OBJECT_NAMES.filter((each) => expected?.objects.every((objects) => objects.has(each))));
  if (name === undefined || run.mayFail('write')) return;
  const isAbsent = model.objects.every((objects) => !objects.has(name));
  run.note(isAbsent ? 'restore of a deleted object' : 'restore of an existing object', `${name} from run ${id}`);
  const request = { run: id, path: `/${ACCOUNT}/${CONTAINER}/${name}`, reuse: [ACCOUNT] };
  const disturbance = sometimes(run, RESTORE_POINTS, () => collect(run).then(() => false));
  const result = await restore(run, request, disturbance);
  const mustExist = disturbance === undefined || (result !== FAILED && result.ok);
  const versions = new Set(expected!.objects.map((objects) => objects.get(name)!));
  model.objects = model.objects.flatMap((objects) => {
    if (objects.has(name)) return [objects];
    return [...Array.from(versions, (version) => new Map(objects).set(name, version)), ...(mustExist ? [] : [objects])];
  });
  await checkObject(run, name);
}

export const SITE_BACKUPS: readonly Operation[] = [
  { name: 'backup create --all', weight: 5, prelude: ['upload', 'snapshot', 'clone', 'write'], perform: backUpSite },
  { name: 'backup restore --all', weight: 4, prelude: ['backup create --all'], perform: restoreOnNewSite },
  { name: 'restore object', weight: 4, prelude: ['delete', 'bulk delete'], perform: restoreObject },
];
