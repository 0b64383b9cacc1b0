/** Restores a backup as a new volume. The node hides the volume until it is complete, and removes it on any failure. */
import type { VolumeView } from '../api/admin.ts';
import { ArchipelagoError, forEachBounded } from '../base/index.ts';
import { ChunkIndex, missingChunk, readChunk, wrongLength } from './chunks.ts';
import { type ClusterContext, parallelChunks, type TargetContext } from './context.ts';
import { chunkLength, type Manifest, readHeader, readManifest } from './manifest.ts';
import { withRestoreLease } from './restore-leases.ts';
import { inSession, refuseOlderNode } from './session.ts';
import { noSuchBackup } from './target/errors.ts';
import { readTargetId } from './target/format.ts';
import type { Target } from './target/target.ts';

const CLEANUP_MS = 5000;

export interface RestoreRequest {
  readonly id: string;
  readonly name: string;
  readonly account?: string | undefined;
}

export async function restoreBackup(request: RestoreRequest, context: ClusterContext): Promise<VolumeView> {
  const { target } = context;
  await readTargetId(target);
  // A mistyped id or target must not cause a write.
  if ((await readHeader(target, request.id)) === null) throw noSuchBackup(target, request.id);
  return withRestoreLease(request.id, context, () => importBackup(request, context));
}

async function importBackup({ id, name, account }: RestoreRequest, outer: ClusterContext): Promise<VolumeView> {
  const { client, target } = outer;
  const manifest = await readManifest(target, id);
  if (manifest === null) throw noSuchBackup(target, id);
  const { size, blockSize } = manifest.header;
  const session = await client
    .open('beginRestore', { body: { name, size, blockSize, account } })
    .catch(refuseOlderNode);
  return inSession(session, outer, async (context) => {
    const { disk, job, signal } = context;
    await readBackup(manifest, context, (offset, data) => disk.write(offset, data));
    await disk.flush();
    await disk.close();
    await job.report(false);
    // After a cancellation, the name may belong to another import.
    signal.throwIfAborted();
    return client.request('finishImport', { name });
  }).catch(async (error: unknown) => {
    // The job ends when the node has removed the volume. Until then, another attempt would find the name taken.
    const wait = { id: session.jobId!, query: { waitMs: CLEANUP_MS } };
    await Promise.allSettled([client.request('jobInfo', wait, { timeoutMs: CLEANUP_MS })]);
    throw error;
  });
}

/** Passes each chunk to `write` after verifying it, in any order. */
export async function readBackup(
  { header, table }: Manifest,
  { target, signal, onProgress }: TargetContext,
  write: (offsetBytes: number, data: Uint8Array) => Promise<void>,
): Promise<void> {
  const stored = new ChunkIndex(target);
  let doneBytes = 0;
  await forEachBounded(table, parallelChunks(header.chunkSize), async ([index, hash]) => {
    signal.throwIfAborted();
    const offset = index * header.chunkSize;
    const data = await readAnyCopy(target, stored, hash, chunkLength(header, index));
    if (typeof data === 'string') throw await explain(target, header.id, `${data} (offset ${offset})`);
    await write(offset, data);
    doneBytes += data.length;
    onProgress?.({ doneBytes, totalBytes: header.dataBytes });
  });
}

/** Returns the data, or the problem if no copy is intact. */
async function readAnyCopy(target: Target, stored: ChunkIndex, hash: string, length: number): Promise<Buffer | string> {
  let problem = missingChunk(hash);
  for (const name of await stored.copiesOf(hash)) {
    const read = await readChunk(target, name, length);
    if (read === null) continue;
    if ('data' in read) return read.data.length === length ? read.data : wrongLength(hash);
    problem = read.problem;
  }
  return problem;
}

async function explain(target: Target, id: string, problem: string): Promise<ArchipelagoError> {
  if ((await readHeader(target, id)) === null)
    return new ArchipelagoError('not-found', `backup ${id} was removed from ${target.name} during the restore`);
  return new ArchipelagoError('corrupt', `cannot restore backup ${id} from ${target.name}: ${problem}`, {
    hint: '`archipelago backup verify` shows which backups are intact',
  });
}
