/**
 * Decides which restored objects and users a following standby deletes. Objects have no trash, so only unchanged copies
 * go (`objects/backup/copies.ts`), and only while the target has a site backup of their source.
 */
import type { Leftover } from '../../../api/standby-cleanup.ts';
import { ArchipelagoError, plural } from '../../../base/index.ts';
import type { ClusterAccess } from '../../../cluster/cluster-access.ts';
import { type BucketIdentity, bucketsOf, type PresentName, removeCopy, scanNames } from '../../../objects/index.ts';
import { digestOfUsers } from '../../../registry/index.ts';
import type { AccountOptions } from '../../accounts/handlers.ts';
import { endAccess } from '../../accounts/users.ts';
import { copyOf } from '../../site/copies.ts';
import { isUnchangedCopy } from '../../site/older-users.ts';
import type { Removal } from './removals.ts';

export interface AccountCleanupOptions extends AccountOptions {
  /** The followed cluster. */
  readonly sourceId: string;
  /** Returns why the target cannot replace what is deleted, or null. */
  findMissingBackup(withSecrets: boolean): Promise<string | null>;
  /** Throws if the job was cancelled. */
  onChecked(): void;
}

interface Census {
  readonly bucket: BucketIdentity;
  copies: number;
  bytes: number;
  written: number;
  hasWrittenManifest: boolean;
  /** Its settings were changed here, or it has uploads. */
  readonly isUsed: boolean;
}

const USED_BUCKET = 'the bucket itself was changed here, and stays';

const isDeleted = ({ versions }: PresentName) => versions.every(({ isMarker }) => isMarker);

export class AccountCleanup {
  private readonly cluster: ClusterAccess;
  private readonly options: AccountCleanupOptions;
  private hasRemovedUsers = false;

  constructor(cluster: ClusterAccess, options: AccountCleanupOptions) {
    this.cluster = cluster;
    this.options = options;
  }

  async assess(): Promise<Removal[]> {
    const removals: Removal[] = [];
    for (const { name } of this.cluster.registry.accounts().toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      const copy = copyOf(this.cluster.registry, name);
      if (copy?.clusterId === this.options.sourceId)
        removals.push(...(await this.assessAccount(name, Date.parse(copy.backupAt))));
    }
    return removals;
  }

  /** Waits until the keys of the removed users have stopped working. */
  async finish(): Promise<void> {
    if (this.hasRemovedUsers) await endAccess(this.cluster, this.options, {});
  }

  private async assessAccount(account: string, copyAtMs: number): Promise<Removal[]> {
    const buckets: Census[] = [];
    for await (const bucket of this.bucketsOf(account)) buckets.push(await this.count(bucket, copyAtMs));
    const restored = buckets.filter(({ bucket }) => bucket.createdAtMs <= copyAtMs);
    const needsSegments = buckets.some(({ hasWrittenManifest }) => hasWrittenManifest);
    const obstacle = needsSegments
      ? 'a large object that was written here may have its segments in it'
      : await this.options.findMissingBackup(false);
    const removals = restored.map((census) => this.assessBucket(census, copyAtMs, obstacle));
    const isEmptied =
      obstacle === null &&
      restored.length === buckets.length &&
      buckets.every(({ written, isUsed }) => written === 0 && !isUsed);
    return [...removals, ...(await this.assessUsers(account, copyAtMs, isEmptied || buckets.length === 0))];
  }

  private async *bucketsOf(account: string): AsyncGenerator<BucketIdentity> {
    // A request would create the index.
    if (this.cluster.registry.table() !== null) yield* bucketsOf(this.options.files, account);
  }

  /** The removal of a bucket would abort its uploads. */
  private async isUsed({ account, container }: BucketIdentity, copyAtMs: number): Promise<boolean> {
    const { container: record } = await this.options.files('look', { account, container, name: null });
    return record === null || record.modifiedAtMs > copyAtMs || Boolean(record.uploads || record.postedBytes);
  }

  private async count(bucket: BucketIdentity, copyAtMs: number): Promise<Census> {
    const isUsed = await this.isUsed(bucket, copyAtMs);
    const census = { bucket, isUsed, copies: 0, bytes: 0, written: 0, hasWrittenManifest: false };
    for await (const name of scanNames(this.options.files, bucket, this.options.sourceId)) {
      this.options.onChecked();
      if (name.isCopy) {
        census.copies++;
        for (const { size } of name.versions) census.bytes += size;
      } else if (!name.isIntact || !isDeleted(name)) {
        census.written++;
        census.hasWrittenManifest ||= name.versions.some(({ isManifest }) => isManifest);
      }
    }
    return census;
  }

  private assessBucket(
    { bucket, copies, bytes, written, isUsed }: Census,
    copyAtMs: number,
    obstacle: string | null,
  ): Removal {
    const name = `/${bucket.account}/${bucket.container}`;
    const rest =
      written === 0
        ? isUsed
          ? USED_BUCKET
          : null
        : `it keeps ${plural(written, 'object')} that may have been written here`;
    const fields = { key: `object:${name}`, kind: 'bucket', name, origin: 'restored', objects: copies, bytes } as const;
    if (obstacle !== null || (copies === 0 && rest !== null))
      return { item: { ...fields, state: 'spared', reason: obstacle ?? rest } };
    const item: Leftover = { ...fields, state: 'planned', reason: rest };
    return { item, remove: () => this.removeCopies(bucket, copyAtMs, item) };
  }

  private async removeCopies(bucket: BucketIdentity, copyAtMs: number, item: Leftover): Promise<void> {
    const { files, sourceId, onChecked } = this.options;
    const { account, container } = bucket;
    let [removed, remaining] = [0, 0];
    for await (const name of scanNames(files, bucket, sourceId)) {
      onChecked();
      const isRemovable = name.isCopy || (name.isIntact && isDeleted(name));
      if (!isRemovable || !(await removeCopy(files, name))) remaining++;
      else if (name.isCopy) removed++;
    }
    item.objects = removed;
    item.reason = remaining === 0 ? null : `it keeps ${plural(remaining, 'written or locked object')}`;
    if (remaining > 0) return;
    if ((await this.isUsed(bucket, copyAtMs)) || (await files('removeContainer', { account, container })) !== null)
      item.reason = USED_BUCKET;
  }

  private async assessUsers(account: string, copyAtMs: number, isEmptied: boolean): Promise<Removal[]> {
    const users = this.cluster.registry.usersOf(account);
    if (users.length === 0) return [];
    const changed = users.find((user) => !isUnchangedCopy(user, copyAtMs));
    const reason =
      (changed && `its user ${changed.name} was added or changed here`) ||
      (isEmptied ? await this.options.findMissingBackup(true) : 'some of its buckets stay');
    const item = {
      key: `account:${account}`,
      kind: 'account',
      name: account,
      origin: 'restored',
      reason,
      bytes: null,
    } as const;
    if (reason !== null) return [{ item: { ...item, state: 'spared' } }];
    const remove = async () => {
      for await (const _ of this.bucketsOf(account)) throw new ArchipelagoError('conflict', 'some of its buckets stay');
      await this.cluster.propose({ type: 'removeRestoredUsers', name: account, expected: digestOfUsers(users) });
      this.hasRemovedUsers = true;
    };
    return [{ item: { ...item, state: 'planned' }, remove }];
  }
}
