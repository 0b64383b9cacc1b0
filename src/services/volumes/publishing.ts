/**
 * Publishes a snapshot as an object. The result is the same as that of a tenant's copy out of the bucket `snapshots`:
 * a hidden snapshot keeps the data, so nothing is copied.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AdminHandlers } from '../../api/handlers.ts';
import { type Principal, requireRole } from '../../api/roles.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  type IndexCaller,
  isManifest,
  MAX_NAME_BYTES,
  newUploadId,
  type ObjectKey,
  type ObjectRecord,
  type Refusal,
} from '../../objects/control-process.ts';
import { isPublishable, type Registry, refuseDoubtful, type VolumeRecord } from '../../registry/index.ts';
import { authorizeOpenBucket } from './bucket-access.ts';
import { parseObjectPath } from './clones.ts';

/** The result is the refusal of the object index, or the ETag. */
type Outcome = { readonly refused: Refusal } | { readonly etag: string };

export function publishingHandlers(cluster: ClusterAccess, files: IndexCaller) {
  const { registry } = cluster;
  return {
    async publishSnapshot({ name, query, body: { file } }, { principal }) {
      const key = parseNewObjectPath(file);
      const snapshot = await cluster.find(name);
      const authorize = () => {
        authorizeOpenBucket(registry, principal, key, 'publish in');
        checkSource(registry, registry.recordById(snapshot.id) ?? snapshot, key, principal);
      };
      authorize();
      // A request would create the object index.
      let outcome: Outcome =
        registry.table() === null ? { refused: 'no-container' } : await copy(files, snapshot, key, principal);
      // The registry's refusal has no cause, so the same checks name it here.
      if ('refused' in outcome && outcome.refused === 'revoked') await cluster.barrier().then(authorize);
      if (query.ifMissing && 'refused' in outcome && outcome.refused === 'unmet') {
        const { object } = await files('look', key);
        await cluster.barrier().then(authorize);
        if (object !== null && hasContentOf(object, snapshot)) outcome = object;
      }
      if ('refused' in outcome) throw refusalError(outcome.refused, snapshot, key);
      return { file, size: snapshot.sizeBytes, etag: outcome.etag };
    },
  } satisfies Partial<AdminHandlers>;
}

function parseNewObjectPath(file: string): ObjectKey {
  const key = parseObjectPath(file);
  if (!/[\0\p{Cs}]/u.test(file) && Buffer.byteLength(key.name) <= MAX_NAME_BYTES) return key;
  const message = `the name of an object must be at most ${MAX_NAME_BYTES} bytes of UTF-8, without a zero byte`;
  throw new ArchipelagoError('invalid-argument', message);
}

function checkSource(registry: Registry, snapshot: VolumeRecord, { account }: ObjectKey, principal: Principal): void {
  if (snapshot.kind !== 'snapshot')
    throw new ArchipelagoError('invalid-argument', `'${snapshot.name}' is a volume, whose content may change`, {
      hint: 'take a snapshot of it, and publish that',
    });
  refuseDoubtful(snapshot);
  const volume = snapshot.originId === null ? null : registry.recordById(snapshot.originId);
  if (!isPublishable(snapshot, volume, account))
    requireRole(principal, 'admin', `publishing '${snapshot.name}', which may have the data of another account,`);
}

async function copy(
  files: IndexCaller,
  { id: snapshotId, class: className }: VolumeRecord,
  key: ObjectKey,
  { tokenId }: Principal,
): Promise<Outcome> {
  const { container, object } = await files('look', key);
  if (container === null) return { refused: 'no-container' };
  // A retry must succeed even if the first request has used up a quota.
  if (object !== null) return { refused: 'unmet' };
  const policyRevision = container.configurations?.policy;
  const generation = await files('openGeneration', {});
  try {
    return await files('copySnapshot', {
      ...key,
      snapshotId,
      ...(className && { class: className }),
      ...(tokenId !== undefined && { publisher: { tokenId, account: key.account, bucket: key.container } }),
      upload: newUploadId(),
      generation,
      conditions: { noneMatch: ['*'] },
      headers: {},
      deleteAt: null,
      contentType: 'application/octet-stream',
      ...(policyRevision !== undefined && { policyRevision }),
    });
  } finally {
    // If this request fails, the index owner closes the generation after a minute.
    await files('keepGenerations', { generations: [], released: [generation] }).catch(() => undefined);
  }
}

/** Equal roots mean equal content, because the pages of a map are immutable. */
function hasContentOf(object: ObjectRecord, { root, sizeBytes }: VolumeRecord): boolean {
  const { snapshot, size } = object;
  return snapshot !== null && !isManifest(object) && size === sizeBytes && isDeepStrictEqual(snapshot.root, root);
}

function refusalError(refusal: Refusal, snapshot: VolumeRecord, { account, container, name }: ObjectKey) {
  const bucket = `/${account}/${container}`;
  const file = `${bucket}/${name}`;
  switch (refusal) {
    case 'no-container':
      return new ArchipelagoError('not-found', `there is no bucket ${bucket}`, { hint: 'create it first' });
    case 'no-object':
      return new ArchipelagoError('not-found', `snapshot '${snapshot.name}' has been removed`);
    case 'unmet':
      return new ArchipelagoError('exists', `there is an object ${file} already`, { hint: 'choose another name' });
    case 'revoked':
      return new ArchipelagoError('forbidden', `the token has lost the right to create ${file} during the request`, {
        hint: 'check it with `archipelago whoami`',
      });
    case 'closed':
    case 'policy-changed':
      return new ArchipelagoError('unavailable', `the creation of ${file} was interrupted`, { hint: 'try again' });
    default:
      return new ArchipelagoError('no-space', `${file} would exceed a quota or limit of its account (${refusal})`, {
        hint: 'delete objects, or raise the quota or limit',
      });
  }
}
