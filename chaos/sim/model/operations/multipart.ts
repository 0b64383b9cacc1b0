/** S3's multipart uploads. An upload stays unfinished during other operations, and then becomes an ordinary object. */

import { completion, elementsOf } from '../../../process/s3-requests.ts';
import { bytesOf, CELL_BYTES, ZEROS } from '../cells.ts';
import { CONTAINER, checkObject, OBJECT_NAMES } from '../checks.ts';
import type { S3Call } from '../cluster/gateway.ts';
import { checkUpload, etagOf, type MultipartUpload } from '../multipart.ts';
import type { Operation, Run } from '../run.ts';
import { collect, wait } from './maintenance.ts';
import { ensureContainer } from './objects.ts';

const MAX_PARTS = 3;

/** Requests are sent only without faults, so their outcome is always known. */
const isReady = (run: Run) => !run.mayFail('write', run.registry.table()?.id);

/** The owner's response is sometimes lost, and the gateway's retry must then have no second effect. */
async function send(run: Run, call: S3Call, ...statuses: number[]): Promise<Buffer> {
  const { gateway } = run.anyNode();
  if (run.random.chance(0.3)) gateway.interruption = { kind: 'lose-response', meanwhile: async () => undefined };
  const { status, body } = await run.succeed(gateway.requestS3(call));
  gateway.interruption = null;
  if (!statuses.includes(status))
    run.violate('correct-or-error', `${call.method} ${call.path} has the status ${status}: ${body}`);
  return body;
}

async function begin(run: Run): Promise<MultipartUpload> {
  const [name, tag] = [run.pick(OBJECT_NAMES)!, run.uniqueNumber()];
  run.note('begin multipart upload', `${name} tag ${tag}`);
  const [path, headers] = [`/${CONTAINER}/${name}`, { 'x-amz-meta-tag': String(tag) }];
  const [id] = elementsOf(await send(run, { method: 'POST', path: `${path}?uploads`, headers }, 200), 'UploadId');
  return { name, path: `${path}?uploadId=${encodeURIComponent(id!)}`, tag, parts: new Map() };
}

async function uploadPart(run: Run): Promise<void> {
  if (!isReady(run) || !(await ensureContainer(run))) return;
  run.model.upload ??= await begin(run);
  const { path, parts } = run.model.upload;
  const [number, value] = [1 + run.random.below(MAX_PARTS), run.uniqueNumber()];
  run.note('upload part', `${number} with ${value}`);
  await send(run, { method: 'PUT', path: `${path}&partNumber=${number}`, body: Buffer.from(bytesOf(value)) }, 200);
  parts.set(number, value);
  await checkUpload(run);
}

/** The object gets one of the parts, because all but the last must be large. */
async function complete(run: Run): Promise<void> {
  const { model } = run;
  if (!isReady(run) || model.upload === null) return;
  const { name, path, tag, parts } = model.upload;
  const [number, value] = run.pick(parts)!;
  if (run.random.chance(0.5)) {
    // The generation of the part closes, so only its record protects its block.
    await wait(run, 200);
    await collect(run, false);
  }
  run.note('complete multipart upload', `${name} with part ${number}`);
  await send(run, { method: 'POST', path, body: completion([etagOf(value)], number) }, 200);
  const object = { cells: ZEROS.with(0, [value]), sizeBytes: CELL_BYTES, version: value, tag, isSnapshotCopy: false };
  model.objects = model.objects.map((objects) => new Map(objects).set(name, object));
  model.upload = null;
  await checkObject(run, name);
}

async function abort(run: Run, ...statuses: number[]): Promise<void> {
  const { upload } = run.model;
  if (upload === null) return;
  run.note('abort multipart upload', upload.name);
  await send(run, { method: 'DELETE', path: upload.path }, ...statuses);
  run.model.upload = null;
  await send(run, { method: 'GET', path: upload.path }, 404);
}

/** Allowance: after a repair that has lost records, the upload may be gone. Otherwise an abort must still end it. */
export async function allowLostUpload(run: Run): Promise<void> {
  await abort(run, 204, 404);
}

export const MULTIPART_OPERATIONS: readonly Operation[] = [
  { name: 'upload part', weight: 3, perform: uploadPart },
  { name: 'complete multipart upload', weight: 1.5, prelude: ['upload part'], perform: complete },
  { name: 'abort multipart upload', weight: 0.3, perform: async (run) => isReady(run) && abort(run, 204) },
];
