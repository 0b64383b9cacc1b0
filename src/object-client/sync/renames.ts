/**
 * Finds renamed files by their content, and orders the transfers so that content reaches its new name before its old
 * name is overwritten. The origin of a transfer is the file of the destination that already has its content.
 */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import { ignoreUnlessFatal } from '../failures.ts';
import { localError, type SyncRun } from './run.ts';

/** Leaves room for the suffix in a file name of 255 bytes. */
const MAX_STEM_BYTES = 200;

export interface Content {
  /** The name in the destination. */
  readonly name: string;
  readonly path: string;
  readonly bytes: number;
  /** This run has created the file, and must remove it. */
  readonly isTemporary?: boolean;
  /** Returns the Merkle hash. It is called only if the other side has a file of the same size. */
  identify(): Promise<string>;
}

interface Steps<Transfer, Origin> {
  /** Selects the transfers that free space for the others. */
  isShrinking?(transfer: Transfer): boolean;
  /** `isLastUse` means that no other transfer needs the origin. */
  transfer(transfer: Transfer, origin: Origin | null, isLastUse: boolean): Promise<void>;
  /**
   * For files that exchange their names: returns an origin that outlives the overwriting of this one, or null if it no
   * longer has the content. If it throws, the files stay as they are.
   */
  preserve(origin: Origin): Promise<Origin | null>;
}

/** Returns a free name next to `path`. It is an ordinary name, so after an interruption `--delete` removes it. */
export function temporaryName(path: string): string {
  const folder = path.slice(0, path.lastIndexOf('/') + 1);
  const stem = Buffer.byteLength(path.slice(folder.length)) > MAX_STEM_BYTES ? folder : path;
  return `${stem}.archipelago-old-${randomBytes(6).toString('hex')}`;
}

const isTemporaryName = (name: string): boolean => /\.archipelago-old-[0-9a-f]{12}$/.test(name);

/**
 * Returns the names that take part in an exchange, or in the rest of an interrupted one. Their content can be moved
 * without `--delete`, because another move fills each of the names again.
 */
export function exchangedNames(origins: ReadonlyMap<Content, Content>): Set<string> {
  const unvisited = new Map(Array.from(origins, ([transfer, origin]) => [transfer.name, origin.name]));
  const [exchanged, resumed] = [new Set<string>(), new Set<string>()];
  for (let name of unvisited.keys()) {
    const chain: string[] = [];
    for (let next = unvisited.get(name); next !== undefined; next = unvisited.get(name)) {
      chain.push(name);
      unvisited.delete(name);
      name = next;
    }
    if (isTemporaryName(name) || resumed.has(name)) for (const each of [...chain, name]) resumed.add(each);
    else if (chain.includes(name)) for (const each of chain.slice(chain.indexOf(name))) exchanged.add(each);
  }
  return new Set([...exchanged, ...resumed]);
}

/** `candidates` are the files of the destination that the source lacks, or has with other content. */
export async function findOrigins<Transfer extends Content, Origin extends Content>(
  run: SyncRun,
  transfers: readonly Transfer[],
  candidates: readonly Origin[],
): Promise<Map<Transfer, Origin>> {
  const available = await groupByContent(run, candidates, transfers);
  const origins = new Map<Transfer, Origin>();
  for (const [key, group] of await groupByContent(run, transfers, candidates)) {
    const equal = available.get(key) ?? [];
    for (const [index, transfer] of group.entries()) {
      const origin = equal[index] ?? equal.at(-1);
      if (origin !== undefined && origin.name !== transfer.name) origins.set(transfer, origin);
    }
  }
  return origins;
}

/** Each group is sorted, so the identical files of a renamed folder are paired with their own counterparts. */
async function groupByContent<File extends Content>(run: SyncRun, files: readonly File[], others: readonly Content[]) {
  const bySize = Map.groupBy(others, ({ bytes }) => bytes);
  const possible = files.filter(
    ({ name, bytes }) => bytes > 0 && bySize.get(bytes)?.some((each) => each.name !== name),
  );
  const keys = new Map<File, string>();
  await run.forEach(possible, async (file) => {
    const hash = await file.identify().catch((error) => ignoreUnlessFatal(localError(file.path, error)));
    if (hash !== null) keys.set(file, `${file.bytes} ${hash}`);
  });
  const sorted = [...keys.keys()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return Map.groupBy(sorted, (file) => keys.get(file)!);
}

export async function transferInOrder<Transfer extends Content, Origin extends Content>(
  run: SyncRun,
  transfers: readonly Transfer[],
  origins: ReadonlyMap<Transfer, Origin>,
  steps: Steps<Transfer, Origin>,
): Promise<void> {
  /** The number of unfinished transfers that need each name. */
  const uses = new Map<string, number>();
  for (const { name } of origins.values()) uses.set(name, (uses.get(name) ?? 0) + 1);
  const waiting = new Map(transfers.filter(({ name }) => uses.has(name)).map((each) => [each.name, each]));
  const ready = transfers.filter(({ name }) => !uses.has(name));
  const preserved = new Map<Transfer, Origin | null>();
  const release = ({ name }: Origin) => {
    uses.set(name, uses.get(name)! - 1);
    if (uses.get(name)! > 0 || !waiting.has(name)) return;
    ready.push(waiting.get(name)!);
    waiting.delete(name);
  };
  const perform = async (transfer: Transfer) => {
    if (preserved.has(transfer)) {
      await steps.transfer(transfer, preserved.get(transfer)!, true);
      preserved.delete(transfer);
      return;
    }
    const origin = origins.get(transfer) ?? null;
    await steps.transfer(transfer, origin, origin !== null && uses.get(origin.name) === 1);
    if (origin !== null) release(origin);
  };
  const withNewContent: Transfer[] = [];
  // New content goes last, because after its refusal the run could not move any more files.
  const drain = async () => {
    while (ready.length > 0) {
      const groups = Object.groupBy(ready.splice(0), (each) =>
        steps.isShrinking?.(each) ? 'shrinking' : origins.has(each) ? 'renamed' : 'others',
      );
      for (const transfer of groups.others ?? []) withNewContent.push(transfer);
      for (const group of [groups.shrinking, groups.renamed]) await run.forEach(group ?? [], perform);
    }
  };
  const isInCycle = (start: Transfer) => {
    for (let next: Transfer | undefined = start; next !== undefined && uses.get(next.name) === 1; ) {
      next = waiting.get(origins.get(next)?.name ?? '');
      if (next === start) return true;
    }
    return false;
  };
  await drain();
  // If the largest file of a cycle is preserved, no later step needs more space than that one.
  for (const transfer of [...waiting.values()].sort((a, b) => b.bytes - a.bytes)) {
    if (!isInCycle(transfer)) continue;
    const origin = origins.get(transfer)!;
    try {
      preserved.set(transfer, await steps.preserve(origin));
      release(origin);
    } catch (error) {
      run.fail(localError(origin.path, error));
      waiting.delete(origin.name);
    }
    await drain();
  }
  await run.forEach(withNewContent, perform);
  for (const [{ path }, copy] of preserved)
    if (copy?.isTemporary) run.options.onWarning(`the new content of ${path} remains in ${copy.path}`);
  for (const { path } of waiting.values())
    run.fail(
      new ArchipelagoError('conflict', `${path} was not copied: its previous content did not reach its new name`),
    );
}
