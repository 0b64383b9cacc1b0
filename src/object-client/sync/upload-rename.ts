/** Gives a renamed file its object by a copy or a move on the server. */
import type { Container, RemoteObject } from '../container.ts';
import { ignoreUnlessFatal } from '../failures.ts';
import { merkleHash } from '../hashmap.ts';
import { QuotaError } from '../session.ts';
import { type Content, temporaryName } from './renames.ts';
import type { SyncRun } from './run.ts';
import type { FileUpload } from './upload-file.ts';

export interface RemoteOrigin extends Content {
  readonly object: RemoteObject;
  readonly versionId?: string;
  /** This run has created the object, and must remove it. */
  readonly isTemporary?: true;
}

type Method = 'copy' | 'move';

export function originOf(container: Container, object: RemoteObject): RemoteOrigin {
  const { name, bytes } = object;
  const identify = async () => object.merkleHash ?? merkleHash((await container.getHashmap(name)).hashmap.hashes);
  return { name, bytes, object, path: container.describe(name), identify };
}

/** Tries the methods in turn, and returns the one that has worked. Null means that the file must be uploaded. */
export async function reuseOrigin(
  run: SyncRun,
  container: Container,
  file: FileUpload,
  origin: RemoteOrigin,
  methods: readonly Method[],
): Promise<Method | null> {
  const { name, versionId } = origin;
  const object = origin.object.headers === null ? await reload(run, container, origin) : origin.object;
  if (object === null) return null;
  if (run.options.isDryRun) return methods[0]!;
  const headers = { ...(await file.headers(object)), 'x-fresh-metadata': 'true', 'if-match': `"${object.etag}"` };
  for (const method of methods) {
    try {
      await container.copy({ container, name, versionId, isMove: method === 'move' }, file.name, headers);
      return method;
    } catch (error) {
      ignoreUnlessFatal(error);
      // Compared with a copy, a move only saves quota.
      if (method === 'copy' && !(error instanceof QuotaError)) break;
    }
  }
  return null;
}

/** With versioning the content stays anyway, and a temporary copy would be charged for good. */
export async function preserveOrigin(run: SyncRun, container: Container, origin: RemoteOrigin) {
  const object = await reload(run, container, origin);
  if (object === null) return null;
  if (run.options.isDryRun) return origin;
  const versionId = object.headers?.['x-object-version-id'];
  if (typeof versionId === 'string') return { ...origin, object, versionId };
  const name = temporaryName(origin.name);
  await container.copy({ container, name: origin.name }, name, { 'if-match': `"${object.etag}"` });
  return { ...origin, object, name, isTemporary: true } as const;
}

/** Returns the object with its headers, or null unless it still has the listed content. */
async function reload(run: SyncRun, container: Container, { object: listed }: RemoteOrigin) {
  const object = await container.stat(listed.name).catch(ignoreUnlessFatal);
  if (object === null || typeof object === 'string') return null;
  // A listing has the ETag of a large object's manifest.
  if (listed.etag !== (object.headers?.['x-manifest-etag'] ?? object.etag)) return null;
  return run.options.verifies && (await container.isDamaged(listed.name)) ? null : object;
}
