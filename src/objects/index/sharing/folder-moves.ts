/** Performs a limited part of a `FolderMovePlan`. A change of any share in either container ends the plan. */
import { batchesOf, type Clock } from '../../../base/index.ts';
import type { Table, TableEntry } from '../../../mapper/index.ts';
import { accountOf } from '../../codec.ts';
import { accountKey, audienceKey, containerKey, objectKey } from '../../core/keys.ts';
import { objectOf } from '../../object-codec.ts';
import { admitsUsers } from '../../sharing/grants.ts';
import type { Folder, FolderMove, FolderProgress, FolderRefusal } from '../../sharing/moves.ts';
import { folderPrefix, isFile } from '../../sharing/paths.ts';
import { countedAudiences, tallyKey, tallyOf } from '../../sharing/records.ts';
import { claimBucket } from '../buckets/bucket-steps.ts';
import { noteDeparture } from '../revocations.ts';
import { firstEntry } from '../scans.ts';
import type { Steps } from '../step.ts';
import { FolderMovePlan, type FolderState, type PathWrite } from './folder-move-plan.ts';
import { hasContent } from './object-moves.ts';
import type { ShareQueries } from './share-queries.ts';
import { storePath } from './share-steps.ts';

const CHANGES_A_STEP = 20;
const CHANGES_A_CALL = 400;

interface IndexParts {
  readonly table: Table;
  readonly clock: Clock;
  readonly steps: Steps;
  readonly queries: ShareQueries;
}

const revisionOf = (tallies: readonly (TableEntry | null)[]): string => JSON.stringify(tallies.map(tallyOf));

export async function moveShares(parts: IndexParts, move: FolderMove): Promise<FolderProgress | FolderRefusal> {
  const { table, clock, steps } = parts;
  const { account } = move;
  const tallies = [move.from, move.to].map(({ container }) => tallyKey({ account, container }));
  const containers = [move.from, move.to].map(({ container }) => containerKey(account, container));
  const readRevision = async () => revisionOf(await Promise.all(tallies.map((key) => table.get(key))));
  let revision: string | null = await readRevision();
  const from = await readFolder(parts, account, move.from);
  const to = from.container === move.to.container ? { ...from, ...move.to } : await readFolder(parts, account, move.to);
  const plan = new FolderMovePlan(move, from, to);
  const refusal = await plan.build();
  if ((await readRevision()) !== revision) return { isDone: false, paths: 0 };
  if (refusal !== null) return refusal;
  let paths = 0;
  for (const batch of batchesOf(plan.changes.slice(0, CHANGES_A_CALL), CHANGES_A_STEP)) {
    const writes = batch.flat();
    const keys = [...tallies, ...containers, ...writes.flatMap((write) => audienceKeys(account, write))];
    revision = await steps.run(null, keys, (step): string | null => {
      const current = () => revisionOf(tallies.map((key) => step.get(key)));
      if (current() !== revision || containers.some((key) => step.get(key) === null)) return null;
      for (const { container, before, after } of writes) {
        storePath(step, clock, { account, container, name: after.name }, before, after);
        if (after.grants.some(admitsUsers)) claimBucket(step, { account, container });
        if (before && container !== to.container) noteDeparture(step, clock, { account, container }, before);
      }
      // A full store must not leave moved objects without their shares.
      if (move.phase === 'begin') step.grow();
      return current();
    });
    if (revision === null) break;
    paths += batch.length;
  }
  return { isDone: paths === plan.changes.length, paths };
}

async function readFolder(parts: IndexParts, account: string, folder: Folder): Promise<FolderState> {
  const { table, queries, clock } = parts;
  const place = { account, container: folder.container };
  const accountHeaders = accountOf(await table.get(accountKey(account)))?.headers ?? {};
  // No share can exclude the readers of ACLs and policies, so only the step of each object considers them.
  const bucket = { containerHeaders: {}, policy: undefined, hasAdminShares: true };
  return {
    ...folder,
    access: { ...place, ...bucket, accountHeaders, wallMs: clock.wallMs() },
    paths: new Map((await queries.pathsOf(place)).map((path) => [path.name, path])),
    hasFile: async (name) => isFile(name, objectOf(await table.get(objectKey({ ...place, name })))),
    exists: async (name) =>
      (await firstEntry(table, objectKey({ ...place, name: folderPrefix(name) }))) !== null ||
      (await table.get(objectKey({ ...place, name }))) !== null,
    hasContent: (name) => hasContent(table, { ...place, name }),
  };
}

function audienceKeys(account: string, { container, before, after }: PathWrite): Uint8Array[] {
  const audiences = new Set([...countedAudiences(before), ...countedAudiences(after)]);
  return Array.from(audiences, (audience) => audienceKey(audience, { account, container }));
}
