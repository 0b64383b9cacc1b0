/** Serves the engine's requests for the objects of one backup or restore. */
import { MAX_LISTED_LINKS } from '../../api/backups/objects.ts';
import { ProblemList } from '../../backup/objects/problems.ts';
import {
  type BACKUP_METHODS,
  decodePieces,
  encodePieces,
  MAX_RESCANNED_ROWS,
  type PieceData,
  type RESTORE_METHODS,
} from '../../backup/objects/protocol.ts';
import { type Clock, DEFAULT_CLASS, forEachBounded, type VolumeId } from '../../base/index.ts';
import { type BlockStore, unknownClass } from '../../blocker/index.ts';
import {
  AccessFilter,
  bucketsOf,
  type CopyOptions,
  type GenerationSource,
  type IndexCaller,
  isBucketUsed,
  ObjectBackupSource,
  ObjectRestorer,
  type PresentName,
  removeCopy,
  type ScannedRow,
  scanNames,
} from '../../objects/index.ts';
import type { DamageEntry } from '../../registry/index.ts';
import type { Handlers } from '../../rpc/index.ts';

/** The row of a bucket costs requests of its own, and includes its configurations. */
const SCANNED_AT_ONCE = { rows: 2000, buckets: 50 };
const PARALLEL_READS = 16;

export interface TransferHost {
  readonly index: IndexCaller;
  readonly blockStore: BlockStore;
  readonly hasIndex: boolean;
  /** The damage record at the start. */
  readonly damage?: readonly DamageEntry[];
  readonly clock: Clock;
  readonly generations: GenerationSource;
  confirmTenant(account: string, accountId: string): Promise<void>;
  onData(bytes: number): void;
  onFinished(): void;
}

export function backupServer(host: TransferHost): Handlers<typeof BACKUP_METHODS> {
  let source: ObjectBackupSource;
  let rows: AsyncGenerator<ScannedRow>;
  return {
    beginBackup({ withSecrets }) {
      source = new ObjectBackupSource({ ...host, withSecrets });
      rows = source.rows();
    },
    scan: () => take(rows, SCANNED_AT_ONCE.rows),
    async rescan(key) {
      const found = await take(source.rowsOfName(key), MAX_RESCANNED_ROWS + 1);
      return found.length > MAX_RESCANNED_ROWS ? null : found;
    },
    async read({ sources }) {
      const pieces: PieceData[] = sources.map(() => '');
      await forEachBounded(sources.entries(), PARALLEL_READS, async ([place, each]) => {
        pieces[place] = await source.contents.read(each);
        host.onData(each.length);
      });
      return encodePieces(pieces);
    },
    finishBackup() {
      host.onFinished();
      return { ...source.omitted, ...(source.resets.length > 0 && { resets: source.resets }) };
    },
  };
}

export function restoreServer(host: TransferHost): Handlers<typeof RESTORE_METHODS> {
  const { index, blockStore, hasIndex, generations } = host;
  const counts = () => ({ buckets: 0, objects: 0, versions: 0, bytes: 0 });
  const totals = { restored: counts(), present: counts(), addedSettings: 0, pausedBuckets: 0 };
  const lists = {
    conflicts: new ProblemList(),
    lost: new ProblemList(),
    changed: new ProblemList(),
    unconfirmedLinks: new ProblemList(MAX_LISTED_LINKS),
    unconfirmedGrants: new ProblemList(MAX_LISTED_LINKS),
  };
  let access: AccessFilter;
  let restorer: ObjectRestorer;
  let copies: CopyOptions | undefined;
  let present: AsyncGenerator<PresentName>;
  return {
    async beginRestore(options) {
      const chooseClass = await classChooser(blockStore, options.class);
      const { dryRun, acceptLoss, undelete } = options;
      copies = options.copies;
      present = presentNames(host, copies);
      const tenants = new Map(options.accounts.map((account) => [account.name, account]));
      const confirmTenant = async (account: string) => {
        const accountId = tenants.get(account)?.accountId;
        if (accountId) await host.confirmTenant(account, accountId);
      };
      access = new AccessFilter(options);
      restorer = new ObjectRestorer(
        { acceptLoss, blockStore, generations },
        {
          index,
          access,
          dryRun,
          hasIndex,
          totals,
          undelete,
          copies,
          confirmTenant,
          chooseClass,
          keepsRevocations: (account) => tenants.get(account)?.keepsRevocations === true,
          report: (list, ...problem) => lists[list].add(...problem),
        },
      );
      return { restoresFolders: true, findsCopies: true } as const;
    },
    scanPresent: () => takeNames(present),
    rescanPresent({ accounts }) {
      present = presentNames(host, { ...copies!, comparedAccounts: accounts });
    },
    listAccountsWithLoss: () => restorer.listAccountsWithLoss(),
    findUsedSegments: (manifests) => restorer.findUsedSegments(manifests),
    async removeCopy({ present, removesBucket }) {
      const isRemoved = await removeCopy(index, present, copies!.clusterId);
      if (removesBucket) await removeEmptiedBucket(index, present, copies!);
      return isRemoved;
    },
    plan: ({ rows, scope }) => restorer.plan(rows, scope),
    write: (message) => restorer.write(decodePieces(message)).then(() => host.onData(message.byteLength)),
    endBatches: () => restorer.endBatches(),
    attachDisk: ({ position, snapshotId }) => restorer.attachDisk(position, Number(snapshotId) as VolumeId),
    async finishRestore({ problems }) {
      await restorer.finish(problems);
      host.onFinished();
      const { conflicts, lost, changed, unconfirmedLinks, unconfirmedGrants } = lists;
      return {
        ...totals,
        conflicts: conflicts.view,
        lost: lost.view,
        changed: changed.view,
        unconfirmedLinks: unconfirmedLinks.view,
        unconfirmedGrants: unconfirmedGrants.view,
        omitted: access.omitted,
      };
    },
  };
}

/** See `RestoreContext.chooseClass`. A store without classes ignores them. */
async function classChooser({ classes }: BlockStore, given: string | undefined) {
  if (classes === undefined) return () => DEFAULT_CLASS;
  const open = (await classes.list()).filter(({ closedAt }) => closedAt === undefined);
  const names = new Set([DEFAULT_CLASS, ...open.map(({ name }) => name)]);
  if (given !== undefined && !names.has(given)) throw unknownClass(given);
  return (recorded: string) => given ?? (names.has(recorded) ? recorded : null);
}

async function removeEmptiedBucket(index: IndexCaller, { account, container }: PresentName, copies: CopyOptions) {
  const { container: record } = await index('look', { account, container, name: null });
  if (record === null || record.objects > 0 || record.versions) return;
  const copyAtMs = copies.copyTimesMs.find(([name]) => name === account)?.[1] ?? -1;
  if (!isBucketUsed(record, copyAtMs)) await index('removeContainer', { account, container });
}

async function* presentNames({ index, hasIndex }: TransferHost, copies: CopyOptions | undefined) {
  for (const account of hasIndex && copies ? copies.comparedAccounts.toSorted() : [])
    for await (const bucket of bucketsOf(index, account)) yield* scanNames(index, bucket, copies!.clusterId);
}

/** Leaves the generator open. */
async function takeNames(names: AsyncGenerator<PresentName>): Promise<PresentName[]> {
  const taken: PresentName[] = [];
  for (let versions = 0; versions < SCANNED_AT_ONCE.rows; versions += taken.at(-1)!.versions.length + 1) {
    const { done, value } = await names.next();
    if (done) break;
    taken.push(value);
  }
  return taken;
}

/** Leaves the generator open. */
async function take(rows: AsyncGenerator<ScannedRow>, limit: number): Promise<ScannedRow[]> {
  const taken: ScannedRow[] = [];
  for (let buckets = 0; taken.length < limit && buckets < SCANNED_AT_ONCE.buckets; ) {
    const { done, value } = await rows.next();
    if (done) break;
    taken.push(value);
    if (value.kind === 'bucket') buckets++;
  }
  return taken;
}
