/** The versions of one name in a container of its own: the rules that they follow, and their comparison. */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { CELL_BYTES, type Cells, cellsWithin, offsetOf, valueIn } from './cells.ts';
import type { Gateway } from './cluster/gateway.ts';
import { FAILED, type Property, type Run } from './run.ts';

export const VERSIONED = { container: 'history', name: 'a' };
export const VERSIONED_PATH = `/${VERSIONED.container}/${VERSIONED.name}`;
export const VERSION_TAG = 'x-object-meta-tag';

export interface VersionContent {
  readonly tag: number;
  readonly cells: Cells;
  readonly sizeBytes: number;
}

export interface Version {
  /** Null for a delete marker. */
  readonly content: VersionContent | null;
  /** Undefined for a numbered version until a listing has shown its id. */
  readonly id: string | undefined;
}

/** Newest first. */
export type History = readonly Version[];

/** Returns the history after an upload, or with null after a deletion. */
export function written(history: History, content: VersionContent | null, isEnabled: boolean): History {
  if (isEnabled) return [{ content, id: undefined }, ...history];
  if (content === null && !history[0]?.content) return history;
  const kept = history.filter(({ id }) => id !== 'null');
  return content === null && kept.length === 0 ? [] : [{ content, id: 'null' }, ...kept];
}

/** Reads all versions, and keeps the history that explains them. Returns false if a fault has prevented that. */
export async function checkVersions(run: Run, property: Property = 'correct-or-error'): Promise<boolean> {
  const { versions } = run.model;
  if (versions.isEnabled === null) return false;
  const mayFail = run.mayFail('read', run.registry.table()?.id);
  const found = await run.attempt(readHistory(run.anyNode().gateway), mayFail, 'nothing-removed', 'reading versions');
  if (found === FAILED) return false;
  const { history, current } = found;
  const explaining = versions.histories.find(
    (expected) => expected.length === history.length && expected.every((each, place) => matches(each, history[place]!)),
  );
  if (explaining === undefined)
    run.violate(
      property,
      `the versions are ${describe(history)}, not ${versions.histories.map(describe).join(' or ')}`,
    );
  if (current !== history[0]?.content?.tag)
    run.violate(property, `the current object has tag ${current}, but the versions are ${describe(history)}`);
  for (const [place, { id = '' }] of history.entries()) {
    if (explaining[place]!.id === undefined && versions.usedIds.has(id))
      run.violate('correct-or-error', `the version id ${id} was used before`);
    versions.usedIds.add(id);
  }
  versions.histories = [explaining.map((each, place) => ({ ...each, id: history[place]!.id }))];
  return true;
}

export async function readHistory(gateway: Gateway): Promise<{ history: History; current: number | undefined }> {
  const listing = await gateway.request('GET', `/${VERSIONED.container}?versions`);
  const rows: { version_id: string; bytes: number }[] = listing.status === 404 ? [] : JSON.parse(String(listing.body));
  const history: Version[] = [];
  for (const { version_id: id, bytes } of rows)
    history.push({ id, content: bytes === 0 ? null : await readContent(gateway, id, bytes) });
  const tag = (await gateway.request('HEAD', VERSIONED_PATH)).headers[VERSION_TAG];
  return { history, current: tag === undefined ? undefined : Number(tag) };
}

async function readContent(gateway: Gateway, id: string, sizeBytes: number): Promise<VersionContent> {
  const cells: number[][] = [];
  let tag = 0;
  for (const cell of cellsWithin(sizeBytes)) {
    const range = `bytes=${offsetOf(cell)}-${offsetOf(cell) + CELL_BYTES - 1}`;
    const { status, headers, body } = await gateway.request('GET', `${VERSIONED_PATH}?version-id=${id}`, { range });
    if (status !== 206) throw new ArchipelagoError('not-found', `the listed version ${id} has the status ${status}`);
    tag = Number(headers[VERSION_TAG]);
    cells.push([valueIn(body)]);
  }
  return { tag, cells, sizeBytes };
}

export function matches({ id, content: expected }: Version, found: Version): boolean {
  if (id === undefined ? found.id === 'null' : id !== found.id) return false;
  if (expected === null || found.content === null) return expected === found.content;
  const { tag, cells, sizeBytes } = found.content;
  const hasCells = cells.every(([value], cell) => expected.cells[cell]!.includes(value!));
  return hasCells && expected.tag === tag && expected.sizeBytes === sizeBytes;
}

function describe(history: History): string {
  const versions = history.map(({ id = 'new', content }) => `${id}: ${content ? `tag ${content.tag}` : 'marker'}`);
  return `[${versions.join(', ')}]`;
}
