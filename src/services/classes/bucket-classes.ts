/**
 * The default classes of buckets. A removal closes a class and then looks for its buckets, and a change checks the
 * class again after it has stored it. One of two concurrent commands therefore fails.
 */
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError, DEFAULT_CLASS, plural } from '../../base/index.ts';
import { unknownClass } from '../../blocker/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { findBucketsOfClass, type IndexCaller } from '../../objects/control-process.ts';

const SHOWN_BUCKETS = 3;

export function bucketClassHandlers(cluster: ClusterAccess, files: IndexCaller) {
  async function readClass(account: string, container: string): Promise<string> {
    await cluster.barrier();
    // A request would create the object index.
    const found = cluster.registry.table() === null ? null : await files('look', { account, container, name: null });
    if (!found?.container) throw noBucket(account, container);
    return found.container.class ?? DEFAULT_CLASS;
  }

  async function writeClass(account: string, container: string, name: string): Promise<void> {
    const result = await files('changeContainer', { account, container, headers: {}, mayCreate: false, class: name });
    if (!('refused' in result)) return;
    if (result.refused === 'no-container') throw noBucket(account, container);
    throw new ArchipelagoError('conflict', `the object index has refused to change the bucket: ${result.refused}`);
  }

  return {
    getBucketClass: async ({ account, query: { bucket } }) => ({
      account,
      bucket,
      class: await readClass(account, bucket),
    }),
    async setBucketClass({ account, body: { bucket, class: name } }) {
      const before = await readClass(account, bucket);
      const isOpen = () => name === DEFAULT_CLASS || isOpenClass(cluster, name);
      if (!isOpen()) throw unknownClass(name);
      if (name !== before) await writeClass(account, bucket, name);
      await cluster.barrier();
      if (isOpen()) return { account, bucket, class: name };
      await writeClass(account, bucket, before);
      throw unknownClass(name);
    },
  } satisfies Partial<AdminHandlers>;
}

/** Throws if a bucket has the class as its default. The registry must be up to date. */
export async function refuseBucketClass({ registry }: ClusterAccess, files: IndexCaller, name: string): Promise<void> {
  const paths = registry.table() === null ? [] : await findBucketsOfClass(files, name);
  if (paths.length === 0) return;
  const shown = paths.slice(0, SHOWN_BUCKETS).map((path) => `object:${path}`);
  const list = [...shown, ...(paths.length > shown.length ? ['...'] : [])].join(', ');
  throw new ArchipelagoError(
    'in-use',
    `the class '${name}' is the default of ${plural(paths.length, 'bucket')}: ${list}`,
    {
      hint: `give each another class with \`archipelago objects class object:/ACCOUNT/BUCKET ${DEFAULT_CLASS}\``,
    },
  );
}

function isOpenClass({ registry }: ClusterAccess, name: string): boolean {
  const record = registry.classes.get(name);
  return record !== undefined && !record.isClosed;
}

function noBucket(account: string, container: string): ArchipelagoError {
  return new ArchipelagoError('not-found', `account '${account}' has no bucket '${container}'`, {
    hint: "check the name in the list of the account's buckets",
  });
}
