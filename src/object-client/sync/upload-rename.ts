/** Gives a renamed file its object by a copy or a move on the server. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Container, Headers, RemoteObject } from '../container.ts';
import { EXPOSING, findExposures } from '../exposure.ts';
import { ignoreUnlessFatal, isFatal } from '../failures.ts';
import { merkleHash } from '../hashmap.ts';
import { versionPages } from '../objects/list.ts';
import { gatewayCodeOf, QuotaError } from '../responses.ts';
import { type Content, temporaryName } from './renames.ts';
import type { SyncRun } from './run.ts';
import type { FileUpload } from './upload-file.ts';

export interface RemoteOrigin extends Content {
  readonly object: RemoteObject;
  readonly versionId?: string;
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
  const object =
    origin.object.headers === null ? await reload(run, container, origin).catch(ignoreUnlessFatal) : origin.object;
  if (object === null) return null;
  if (run.options.isDryRun) return methods[0]!;
  const consent = run.exposedNames.has(file.name) && EXPOSING;
  const headers = { ...(await file.headers(object)), 'x-fresh-metadata': 'true', ...consent };
  // An upload would expose what the gateway has refused to copy.
  return place(container, { ...origin, object }, file.name, methods, headers).catch((error) =>
    gatewayCodeOf(error) === 'move-exposes' ? Promise.reject(error) : ignoreUnlessFatal(error),
  );
}

/** With versioning the content stays anyway, and a temporary copy would be charged for good. Only a move is free. */
export async function preserveOrigin(
  run: SyncRun,
  container: Container,
  origin: RemoteOrigin,
  methods: readonly Method[],
) {
  const object = await reload(run, container, origin);
  if (object === null) return null;
  if (run.options.isDryRun) return origin;
  const versionId = object.headers?.['x-object-version-id'];
  // While versioning is suspended, a write replaces the `null` version.
  const isRetained = versionId !== 'null' || (await container.getVersioning().catch(ignoreRefusal)) === 'on';
  const isVersion = typeof versionId === 'string' && isRetained;
  const isFree = run.mayDelete && methods.includes('move') && !isShared(object);
  const version = isVersion && { ...origin, object, versionId };
  if (version && !isFree) return version;
  // Next to the object, the folder's share would apply to the copy. The object's own share covers the names below it.
  const sibling = temporaryName(origin.name);
  // A restricted key does not see the share.
  const isHidden =
    hasOwnShare(object) || (await findExposures(container, container, [[origin.name, sibling]])).length > 0;
  const name = isHidden ? temporaryName(`${origin.name}/`) : sibling;
  const placed = await place(container, { ...origin, object }, name, version ? ['move'] : methods, {
    'x-keep-policy': 'true',
  }).catch((error: ArchipelagoError) => {
    ignoreRefusal(error);
    if (version) return version;
    const message = `${origin.path} was not replaced, because its content has no other name yet: ${error.message}`;
    const hint = 'files that exchange their names need a temporary copy; without one, sync each file by itself';
    throw new (error instanceof QuotaError ? QuotaError : ArchipelagoError)(error.code, message, {
      cause: error,
      hint,
    });
  });
  if (typeof placed === 'object') return placed;
  return { ...origin, object, name, path: container.describe(name), isTemporary: true };
}

/**
 * A name that was moved only to save quota, and has been written again, is still the same file. Without the marker of
 * that move its earlier versions stay its own, as after a copy, so that deleting the new name never purges them.
 */
export async function rejoinHistory(container: Container, { name, etag }: RemoteObject): Promise<void> {
  const { value: [current, marker, source] = [] } = await versionPages(container, name).next();
  if (current?.kind !== 'delete-marker' && marker?.kind === 'delete-marker' && source?.etag === etag)
    await container.delete(name, marker.versionId!);
}

/** Returns the first of the methods that works, or throws the last failure. */
async function place(
  container: Container,
  origin: RemoteOrigin,
  target: string,
  [method, ...fallbacks]: readonly Method[],
  headers: Headers = {},
): Promise<Method> {
  const { name, versionId, object, isTemporary } = origin;
  // No other client writes a temporary copy, and that of a large object has another ETag.
  const condition = !isTemporary && { 'if-match': `"${object.etag}"` };
  try {
    await container.copy({ container, name, versionId, isMove: method === 'move' }, target, {
      ...headers,
      ...condition,
    });
    return method!;
  } catch (error) {
    // Compared with a copy, a move only saves quota, and it ends the link and the share of the name.
    const mayContinue = method === 'move' ? !isFatal(error) : error instanceof QuotaError && !isShared(object);
    if (fallbacks.length === 0 || !mayContinue) throw error;
    return place(container, origin, target, fallbacks, headers);
  }
}

const hasOwnShare = ({ name, headers }: RemoteObject) => headers?.['x-object-shared-by'] === encodeURI(name);

const isShared = (object: RemoteObject) => hasOwnShare(object) || object.headers?.['x-object-public'] !== undefined;

/** A refusal would repeat in every run, unlike a failure of the server. */
function ignoreRefusal(error: unknown): null {
  if (error instanceof ArchipelagoError && ['io-error', 'timeout'].includes(error.code)) throw error;
  return ignoreUnlessFatal(error);
}

/** Returns the object with its headers, or null unless it still has the listed content. */
async function reload(run: SyncRun, container: Container, { object: listed }: RemoteOrigin) {
  const object = await container.stat(listed.name);
  if (typeof object === 'string') return null;
  // A listing has the ETag of a large object's manifest.
  if (listed.etag !== (object.headers?.['x-manifest-etag'] ?? object.etag)) return null;
  return run.options.verifies && (await container.isDamaged(listed.name)) ? null : object;
}
