/** Objects through the Swift API, one request at a time, and the conversions between objects and disks. */
import { ACCOUNT_LABEL } from '../../../../src/base/index.ts';
import { BLOCK_BYTES } from '../cells.ts';
import { CONTAINER, checkObject, OBJECT_NAMES } from '../checks.ts';
import { ACCOUNT } from '../cluster/gateway.ts';
import type { Objects } from '../model.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import {
  ALWAYS,
  bulkRemove,
  copy,
  copyFrom,
  IF_ABSENT,
  ifUnchanged,
  type ObjectRequest,
  post,
  put,
  remove,
} from './object-requests.ts';
import { addDisk, anySize, nameForNewDisk } from './volumes.ts';

/** Whether a request was accepted; `FAILED` if that is unknown. */
export type Outcome = boolean | typeof FAILED;

/** The states of the container that can follow a request with this outcome. */
export function statesAfter(before: readonly Objects[], request: ObjectRequest, outcome: Outcome): Objects[] {
  return before.flatMap((objects) => {
    const after = request.apply(objects);
    if (outcome === FAILED) return after === null ? [objects] : [objects, after];
    return outcome === (after !== null) ? [after ?? objects] : [];
  });
}

/** The first object request creates the object index, so some runs have registry backups without one. */
export async function ensureContainer(run: Run): Promise<boolean> {
  if (run.model.hasContainer) return true;
  run.note('create container');
  run.model.hasContainer =
    (await run.attempt(run.anyNode().gateway.request('PUT', `/${CONTAINER}`), run.mayFail('write'))) !== FAILED;
  return run.model.hasContainer;
}

async function change(run: Run, requestFor: (name: string) => ObjectRequest | Promise<ObjectRequest>): Promise<void> {
  if (!(await ensureContainer(run))) return;
  const name = run.pick(OBJECT_NAMES)!;
  // Keeps the number of possible states small.
  if (run.model.objects.length > 1) for (const each of OBJECT_NAMES) await checkObject(run, each);
  if (run.model.objects.length > 8) return;
  const [request, node] = [await requestFor(name), run.anyNode()];
  run.note(request.event, `${request.details} at ${node.name}`);
  const outcome = await run.attempt(
    request.send(node.gateway),
    run.mayFail(request.event.endsWith('delete') ? 'read' : 'write'),
  );
  if (outcome === false) run.remark('refused');
  run.model.objects = statesAfter(run.model.objects, request, outcome);
  if (run.model.objects.length === 0)
    run.violate('correct-or-error', `the request must be ${outcome ? 'refused' : 'accepted'}`);
}

async function anyCondition(run: Run, name: string) {
  return run.random.chance(0.3) ? ifUnchanged(run, name) : ALWAYS;
}

export function upload(run: Run): Promise<void> {
  return change(run, async (name) =>
    put(run, name, run.random.chance(0.1) ? IF_ABSENT : await anyCondition(run, name)),
  );
}

export async function download(run: Run): Promise<void> {
  if (!run.model.hasContainer) return;
  const name = run.pick(OBJECT_NAMES)!;
  run.note('download', name);
  await checkObject(run, name);
}

async function snapshotToObject(run: Run): Promise<void> {
  const snapshot = run.pick(run.model.ofKind('snapshot'));
  if (snapshot === undefined) return;
  const source = {
    cells: run.model.contentOf(snapshot).cells,
    sizeBytes: snapshot.sizeBytes,
    version: 0,
    isSnapshotCopy: true,
  };
  await change(run, (name) => copyFrom(run, 'snapshot to object', `/snapshots/${snapshot.name}`, name, () => source));
}

async function cloneFromObject(run: Run): Promise<void> {
  const [objects, ...others] = run.model.objects;
  const [entry, name] = [run.pick(objects!), nameForNewDisk(run)];
  if (entry === undefined || name === undefined || others.length > 0) return;
  const [objectName, { cells, sizeBytes }] = entry;
  const size = anySize(run, sizeBytes);
  run.note('clone from object', `${objectName} as ${name} of ${size / BLOCK_BYTES} blocks`);
  const file = `/${ACCOUNT}/${CONTAINER}/${objectName}`;
  const request = { file, name, size, format: 'raw', account: ACCOUNT } as const;
  const view = await run.attempt(run.anyNode().admin.request('cloneFile', { body: request }), run.mayFail('write'));
  if (view !== FAILED)
    addDisk(
      run,
      view,
      { kind: 'volume', name, sizeBytes: size, labels: { [ACCOUNT_LABEL]: ACCOUNT }, originId: null },
      cells,
    );
}

export const OBJECT_OPERATIONS: readonly Operation[] = [
  { name: 'upload', weight: 8, perform: upload },
  { name: 'download', weight: 2, perform: download },
  {
    name: 'post',
    weight: 1,
    perform: (run) => change(run, async (name) => post(run, name, await anyCondition(run, name))),
  },
  { name: 'copy', weight: 3, perform: (run) => change(run, (name) => copy(run, name)) },
  {
    name: 'delete',
    weight: 2,
    perform: (run) => change(run, async (name) => remove(run, name, await anyCondition(run, name))),
  },
  { name: 'bulk delete', weight: 1, perform: (run) => change(run, (name) => bulkRemove(run, name)) },
  { name: 'snapshot to object', weight: 3, perform: snapshotToObject },
  { name: 'clone from object', weight: 3, perform: cloneFromObject },
];
