/**
 * `objects check` and `objects repair`: of a sound object index, and of one that has lost a page or its header for
 * good.
 */

import type { IndexCheckView } from '../../../../src/api/admin.ts';
import type { VolumeId } from '../../../../src/base/index.ts';
import { decodeHeader } from '../../../../src/mapper/index.ts';
import { CONTAINER, checkEverything, checkObject, OBJECT_NAMES } from '../checks.ts';
import { ACCOUNT } from '../cluster/gateway.ts';
import type { StoredLog } from '../cluster/store.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import { collect, restart } from './maintenance.ts';
import { allowLostUpload } from './multipart.ts';
import { download, ensureContainer } from './objects.ts';
import { allowLostVersions } from './versions.ts';

function repair(run: Run): Promise<IndexCheckView> {
  return run.anyNode().admin.request('repairObjects', { body: { acceptLoss: true } });
}

async function examineSoundIndex(run: Run): Promise<void> {
  const acceptLoss = run.random.chance(0.3);
  run.note(acceptLoss ? 'objects repair of a sound index' : 'objects check');
  const report = await run.attempt(
    acceptLoss ? repair(run) : run.anyNode().admin.request('checkObjects'),
    run.mayFail('read'),
  );
  if (report === FAILED) return;
  if (!report.ok || report.repaired)
    run.violate('repair-loses-only-damage', `the sound index has problems: ${report.problems.join('; ')}`);
  const { objects, versions } = run.model;
  const expected = objects[0]!.size + (versions.histories[0]![0]?.content ? 1 : 0);
  if (objects.length === 1 && versions.histories.length === 1 && report.objects !== expected)
    run.violate('correct-or-error', `the check counts ${report.objects} objects, not ${expected}`);
}

/** Returns false if the index has no checkpoint. */
type Loss = (run: Run, id: VolumeId, log: StoredLog) => Promise<boolean>;

const loseRootPage: Loss = async (run, id, { header }) => {
  const root = header && decodeHeader(header, id).header.root;
  if (root)
    await run.succeed(run.cluster.faults.store.remove('page', [{ generation: root.generation, index: root.sequence }]));
  return root !== null;
};

const loseHeader: Loss = async (_run, id, log) => {
  if (log.header === null || decodeHeader(log.header, id).header.root === null) return false;
  log.header = log.header.subarray(0, log.header.byteLength >> 1);
  return true;
};

async function loseAndRepair(run: Run, event: string, lose: Loss): Promise<void> {
  const { model, cluster, registry } = run;
  const id = registry.table()?.id;
  const log = id && cluster.faults.logs.get(id);
  if (!id || !log || !model.hasContainer || run.mayFail('read') || !(await lose(run, id, log))) return;
  run.note(event);
  run.damaged.add(id);
  const { owner } = registry.table()!;
  if (owner !== null && run.random.chance(0.5)) await restart(run, owner.node);
  if (run.random.chance(0.5)) await download(run);
  if (run.random.chance(0.5)) await collect(run, false);

  const found = await run.succeed(run.anyNode().admin.request('checkObjects'));
  run.note('objects repair', found.problems.join('; '));
  const report = await run.succeed(repair(run));
  run.damaged.delete(id);
  if (report.repaired) run.count('objects repair that rewrote the index');
  if (lose === loseHeader && report.lost.length > 0)
    run.violate('repair-loses-only-damage', `the repair of a header loses ${JSON.stringify(report.lost)}`);
  const after = await run.succeed(run.anyNode().admin.request('checkObjects'));
  if (!after.ok)
    run.violate('repair-loses-only-damage', `the repaired index has problems: ${after.problems.join('; ')}`);
  await allowLosses(run, report);
  await collect(run);
  await checkEverything(run);
}

/**
 * Allowance: a record in a range that the repair has printed may be gone. Nothing else may change, and no deleted
 * object may return.
 */
async function allowLosses(run: Run, { lost }: IndexCheckView): Promise<void> {
  const { model } = run;
  if (lost.length === 0) return;
  await allowLostVersions(run);
  // An empty container is gone with its record, and a rebuilt account has another creation time.
  model.hasContainer = false;
  await ensureContainer(run);
  await allowLostUpload(run);
  for (const account of model.accounts.keys()) model.accounts.set(account, { createdAt: 0, isLost: false });
  for (const name of OBJECT_NAMES) {
    const path = `${ACCOUNT}/${CONTAINER}/${name}`;
    if (lost.some(({ kind, from, to }) => kind === 'objects' && path >= (from ?? '') && (to === null || path < to)))
      model.objects = model.objects.flatMap((objects) =>
        objects.has(name) ? [objects, new Map([...objects].filter(([other]) => other !== name))] : [objects],
      );
    await checkObject(run, name, run.anyNode(), 'repair-loses-only-damage');
  }
}

/** Leaves a checkpoint, and changes after it. */
const prelude = ['upload', 'snapshot to object', 'upload', 'gc run', 'upload', 'delete'];

export const INDEX_REPAIRS: readonly Operation[] = [
  { name: 'objects check', weight: 1.5, perform: examineSoundIndex },
  {
    name: 'lost index page',
    weight: 0.5,
    prelude,
    perform: (run) => loseAndRepair(run, 'lost index page', loseRootPage),
  },
  {
    name: 'lost index header',
    weight: 0.5,
    prelude,
    perform: (run) => loseAndRepair(run, 'lost index header', loseHeader),
  },
];
