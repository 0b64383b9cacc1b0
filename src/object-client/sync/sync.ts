/** One-way synchronization between a local file or folder and objects. docs/reference/sync.md has its rules. */
import { realpath } from 'node:fs/promises';
import { ArchipelagoError } from '../../base/index.ts';
import { Container } from '../container.ts';
import { isObjectLocation, parseLocation } from '../location.ts';
import { type SessionOptions, withSession } from '../session.ts';
import { download } from './download.ts';
import { localError, type SyncOptions, type SyncResult, SyncRun } from './run.ts';
import { upload } from './upload.ts';

export async function sync(from: string, to: string, options: SyncOptions & SessionOptions): Promise<SyncResult> {
  const isUpload = isObjectLocation(to);
  const [local, remote] = isUpload ? [from, to] : [to, from];
  if (isObjectLocation(from) === isUpload || local === '')
    throw new ArchipelagoError('invalid-argument', 'one side must be a local path, and the other an object path', {
      hint: 'an object path has the form object:/ACCOUNT/BUCKET[/NAME]',
    });
  if (options.verifies && !isUpload) throw new ArchipelagoError('invalid-argument', '--verify applies only to uploads');
  if (options.maxDeletions !== undefined && !options.deletes)
    options.onWarning('--max-delete has no effect without --delete');
  const location = parseLocation(remote);
  const path = await resolveParents(local);
  const run = new SyncRun(options);
  await withSession(options, (session) => {
    const container = new Container(session, location.account, location.container);
    return isUpload ? upload(run, path, container, location) : download(run, container, location, path);
  });
  run.checkFailures();
  return run.result;
}

/** `path.join` would cancel `link/..`, which the kernel resolves to the parent of the link's target. */
async function resolveParents(path: string): Promise<string> {
  const [, parents, rest] = /^(.*\/\.\.)(\/.*|)$/s.exec(path) ?? [];
  if (parents === undefined) return path;
  return (await realpath(parents).catch((error) => Promise.reject(localError(path, error)))) + rest;
}
