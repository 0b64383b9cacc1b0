/** The renames that an upload leaves out, because they would expose what a share hides. */
import { basename, dirname, join } from 'node:path/posix';
import { ArchipelagoError } from '../../base/index.ts';
import type { Container } from '../container.ts';
import { describeExposures, findExposures, type Rename } from '../exposure.ts';
import { formatLines } from '../wording.ts';
import { foldersAbove } from './local-tree.ts';
import type { SyncRun } from './run.ts';

/** Bounds the pairs for a file name that many folders have lost, and many have gained. */
const MAX_NAMESAKES = 16;

/** All names are those of objects. */
interface Changes {
  /** The renames that equal content reveals. */
  readonly renames: readonly Rename[];
  readonly uploads: readonly string[];
  readonly extraneous: readonly string[];
  readonly remote: Iterable<string>;
  readonly local: Iterable<string>;
}

export interface Withheld {
  /** Whether the name must be neither written nor deleted. */
  has(name: string): boolean;
  readonly error: ArchipelagoError;
}

/** Returns null if nothing would be exposed, or the user has confirmed it. */
export async function findWithheld(run: SyncRun, container: Container, changes: Changes): Promise<Withheld | null> {
  const { renames, uploads, extraneous } = changes;
  if (renames.length === 0 && (uploads.length === 0 || extraneous.length === 0)) return null;
  const [remote, local] = [withFolders(changes.remote), withFolders(changes.local)];
  const [sources, targets] = [new Set(renames.map(([from]) => from)), new Set(renames.map(([, to]) => to))];
  const isInOneSidedFolder = (name: string, other: Set<string>) => name.includes('/') && !other.has(dirname(name));
  const vanished = extraneous.filter((name) => !sources.has(name));
  const added = uploads.filter((name) => !targets.has(name) && !remote.has(name));
  // Without `--delete`, a vanished name stays for good, and must not stop every later edit of a namesake.
  const arrived = run.options.deletes ? uploads.filter((name) => !targets.has(name)) : added;
  // The first two find the likeliest pairs among more namesakes than the limit.
  const edited = [
    ...pairNamesakes(
      vanished.filter((name) => isInOneSidedFolder(name, local)),
      added.filter((name) => isInOneSidedFolder(name, remote)),
    ),
    ...pairNeighbors(renames, new Set(vanished), added),
    ...pairNamesakes(vanished, arrived),
  ];
  const distinct = new Map(edited.map((rename) => [rename.join('\0'), rename]));
  const exposures = await findExposures(container, container, [...renames, ...distinct.values()]);
  if (exposures.length === 0) return null;
  const description = formatLines(describeExposures(container, container, exposures));
  if (await run.options.confirmExposure?.(description)) {
    for (const { rename } of exposures) run.exposedNames.add(rename[1]);
    return null;
  }
  // A renamed folder may also have new and changed files, which are as private as the others.
  const outermost = (name: string, other: Set<string>) =>
    foldersAbove(name)
      .sort((a, b) => a.length - b.length)
      .find((folder) => !other.has(folder)) ?? name;
  const paths = new Set(exposures.flatMap(({ rename: [from, to] }) => [outermost(from, local), outermost(to, remote)]));
  const has = (name: string) => [name, ...foldersAbove(name)].some((path) => paths.has(path));
  // Content that does not reach its new name must keep the old one.
  const origins = new Map(renames.map(([from, to]) => [to, from]));
  for (const to of [...targets].filter(has))
    for (let from = origins.get(to); from !== undefined && !has(from); from = origins.get(from)) paths.add(from);
  const hint =
    'these renames were left out; make them with `archipelago objects mv`, which moves the shares too, ' +
    'or pass --expose';
  return { has, error: new ArchipelagoError('conflict', description, { hint }) };
}

function withFolders(names: Iterable<string>): Set<string> {
  const all = new Set<string>();
  for (const name of names) for (const path of [name, ...foldersAbove(name)]) all.add(path);
  return all;
}

/** A file that was changed together with the name of its folder has kept only its own name. */
function pairNamesakes(vanished: readonly string[], added: readonly string[]): Rename[] {
  const byName = Map.groupBy(vanished, (name) => basename(name));
  return [...Map.groupBy(added, (name) => basename(name))].flatMap(([name, targets]) => {
    const sources = byName.get(name) ?? [];
    const sourcesFor = (place: number) => (place < MAX_NAMESAKES ? sources : sources.slice(0, MAX_NAMESAKES));
    return targets.flatMap((to, place) => sourcesFor(place).map((from): Rename => [from, to]));
  });
}

/** A changed file may have moved between the same two folders as an unchanged one. */
function pairNeighbors(renames: readonly Rename[], vanished: ReadonlySet<string>, added: readonly string[]): Rename[] {
  const origins = new Map<string, Set<string>>();
  for (const [from, to] of renames)
    origins.set(dirname(to), (origins.get(dirname(to)) ?? new Set<string>()).add(dirname(from)));
  return added.flatMap((to) =>
    Array.from(origins.get(dirname(to)) ?? [], (folder) => join(folder, basename(to)))
      .filter((from) => vanished.has(from))
      .map((from): Rename => [from, to]),
  );
}
