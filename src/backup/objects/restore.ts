/** Restores objects. The node decides which of them it lacks, so a repeated restore reads only the remaining data. */
import { MAX_LISTED_PROBLEMS, type ObjectProblems, type ObjectRestore } from '../../api/backups/objects.ts';
import { ArchipelagoError, assert, settleAll } from '../../base/index.ts';
import type { PendingDisk } from '../../objects/index.ts';
import type { ChunkHashes } from '../table.ts';
import { LaterRevocations } from './later/revocations.ts';
import { OlderCopies } from './older-copies.ts';
import { rangeOf } from './parts.ts';
import { encodePieces, type RestoreOptions } from './protocol.ts';
import type { DiskObject, ObjectRestoreRequest } from './requests.ts';
import { CHUNK_BYTES, checkNewNames, isPacked, type RowOf, type StoredRow } from './rows.ts';
import { onlyVersion, type Selection, select } from './selection.ts';
import { StoredObjects } from './stored-objects.ts';
import { inTransfer, type ObjectContext, type TransferContext } from './transfer.ts';

/** A row of an account, a bucket or a share costs a request of its own. */
const BATCH = { rows: 2048, otherRows: 64, dataBytes: 16 << 20 };

/** Conflicts and damage do not end the restore: the result lists them. */
export async function restoreObjects(request: ObjectRestoreRequest, outer: ObjectContext): Promise<ObjectRestore> {
  const options = optionsOf(request);
  checkNewNames(request.bucket?.newName, request.object?.newName || undefined);
  const result = await inTransfer('restore', outer, async (context) => {
    const { call } = context;
    const stored = await StoredObjects.open(request.parts, context);
    if (request.bucket === undefined) context.chunks?.expect(stored.chunkCount);
    const selections = await select(request, stored);
    await call('beginRestore', options);
    const later = new LaterRevocations(request, context);
    const older = new OlderCopies(request, context);
    const filtered = selections.map(({ scope, rows: all }) => {
      const rows = later.filter(all, scope.level === 'account');
      return { scope, rows: request.copies ? older.filter(rows) : rows };
    });
    await restoreRows(filtered, stored, context);
    const pending = await call('endBatches', {});
    const problems = pending.map(() => 'its snapshot was not restored');
    const disks = pending.map(
      (disk, position): DiskObject => ({
        ...describeDisk(disk, stored),
        class: disk.class,
        attach: (snapshotId) => call('attachDisk', { position, snapshotId }),
        fail: (problem) => void problems.splice(position, 1, problem),
      }),
    );
    await request.restoreDisks(disks);
    await older.removeDeleted(stored);
    const report = await call('finishRestore', { problems });
    // The rows of an object or a folder come with all shares of their bucket.
    if (request.object === undefined)
      for (const kind of ['temporaryUrlKeys', 'publicLinks', 'grants'] as const)
        report.omitted[kind] += later.omitted[kind];
    report.changed = joinProblems([later.withheld.view, older.changed.view, report.changed]);
    report.conflicts = joinProblems([older.conflicts.view, report.conflicts]);
    return report;
  });
  assert(result !== null, 'a restore has a transfer process');
  return result;
}

const joinProblems = (lists: readonly ObjectProblems[]): ObjectProblems => ({
  count: lists.reduce((sum, { count }) => sum + count, 0),
  first: lists.flatMap(({ first }) => first).slice(0, MAX_LISTED_PROBLEMS),
});

function optionsOf(request: ObjectRestoreRequest): RestoreOptions {
  const { withAccess, trusted, replacedUsers = [], undelete = false, dryRun = false, acceptLoss = false } = request;
  const accounts = Array.from(request.accounts, ([name, account]) => ({ name, ...account }));
  return {
    accounts,
    withAccess,
    trusted: [...trusted],
    replacedUsers: [...replacedUsers],
    backupAtMs: request.backupAtMs,
    resetAccounts: request.resetAccounts,
    withRevokedAccess: request.withRevokedAccess,
    isUnrecorded: request.isUnrecorded,
    copies: request.copies,
    class: request.class,
    undelete,
    dryRun,
    acceptLoss,
  };
}

/** Fetches the data of one batch while the node writes that of the previous one. */
async function restoreRows(selections: readonly Selection[], stored: StoredObjects, context: TransferContext) {
  const { call, onProgress } = context;
  let fetched: Uint8Array | null = null;
  let doneBytes = 0;
  for (const { scope, rows: selected } of selections) {
    for await (const rows of inBatches(selected)) {
      const fetch = async () => {
        const needed = await call('plan', { rows, scope });
        fetched = encodePieces(await stored.read(needed.map((position) => rows[position] as RowOf<'piece'>)));
      };
      await settleAll([fetched && call('write', fetched), fetch()]);
      for (const row of rows) doneBytes += dataBytesOf(row);
      onProgress?.({ doneBytes, totalBytes: null });
    }
  }
  if (fetched !== null) await call('write', fetched);
}

const dataBytesOf = (row: StoredRow) => (row.kind === 'piece' && row.id !== null ? row.length : 0);

/** The last batch is empty. */
async function* inBatches(rows: AsyncIterable<StoredRow>): AsyncGenerator<StoredRow[]> {
  let [batch, share]: [StoredRow[], number] = [[], 0];
  for await (const row of rows) {
    batch.push(row);
    share += 1 / (row.name === '' ? BATCH.otherRows : BATCH.rows) + dataBytesOf(row) / BATCH.dataBytes;
    if (share < 1) continue;
    yield batch;
    [batch, share] = [[], 0];
  }
  if (batch.length > 0) yield batch;
  yield [];
}

function describeDisk(
  { row, path, isCurrent }: PendingDisk,
  stored: StoredObjects,
): Omit<DiskObject, 'attach' | 'fail'> {
  const { size, version } = row.settings;
  const readTable = async () => {
    const table: ChunkHashes = new Map();
    let end = 0;
    for await (const piece of onlyVersion(
      stored.rows([rangeOf(row)]),
      ({ settings }) => settings.version === version,
    )) {
      if (piece.kind === 'gap' && end > 0) break;
      if (piece.kind !== 'piece') continue;
      const { offset, length, at = [] } = piece;
      if (offset !== end || offset % CHUNK_BYTES !== 0 || isPacked(at)) break;
      for (const [index, hash] of at.entries()) if (hash !== null) table.set(offset / CHUNK_BYTES + index, hash);
      end += length;
    }
    if (end === size) return table;
    throw new ArchipelagoError('corrupt', `the backup has only a part of ${path}`, {
      hint: '`archipelago backup verify` shows which backups are intact',
    });
  };
  const { blockSize, root: snapshotRoot } = row.disk!;
  return { path, isCurrent, size, blockSize, chunkSize: CHUNK_BYTES, snapshotRoot, readTable };
}
