/** What was deleted or replaced in a bucket with a trash can be read and restored, also after a folder's rename. */
import { type Gateway, jsonOf } from '../gateway.ts';
import { BOX, parentOf, split } from '../paths.ts';
import type { Site } from '../site.ts';
import { ADMIN, Violation } from '../steps.ts';
import type { View } from '../view.ts';
import { type Departure, nameOf } from './history.ts';

const describe = (departure: Departure) =>
  `${departure.content}, which step ${departure.id} has ${departure.cause} at ${departure.names[0]},`;

export async function checkVersions({ gateway }: Site, departures: readonly Departure[]): Promise<void> {
  const missing = new Map(departures.flatMap((each) => (each.isPromised ? [[each.content, each]] : [])));
  type Row = { name: string; version_id: string; content_type: string };
  for (const row of await jsonOf<Row[]>(gateway.swift(ADMIN, 'GET', `${BOX}?versions&format=json`))) {
    if (missing.size === 0) return;
    if (row.content_type.includes('x-deleted') || row.name.endsWith('/')) continue;
    missing.delete((await gateway.swift(ADMIN, 'GET', `${BOX}${row.name}?version-id=${row.version_id}`)).text);
  }
  for (const each of missing.values()) throw new Violation('trash', `${describe(each)} is in no version`);
}

/** The restores run on copies of the index. Returns their number. */
export async function checkRestores(site: Site, view: View, departures: readonly Departure[]): Promise<number> {
  const promises = departures.filter(({ isPromised, isUnambiguous }) => isPromised && isUnambiguous);
  for (const departure of promises) {
    const path = nameOf(departure);
    const query = `prefix=${split(parentOf(path)).name}&at=${site.timeBefore(departure.id)}`;
    if ((await restore(site.fork(view.entries), query, path)) !== departure.content)
      throw new Violation('trash', `${describe(departure)} does not return to ${path} with its time`);
    if (departure.cause === 'deleted' && !(await returnsFromTrash(site, view, departure)))
      throw new Violation('trash', `${describe(departure)} does not return from the trash of ${path}`);
  }
  return promises.length;
}

async function returnsFromTrash(site: Site, view: View, departure: Departure): Promise<boolean> {
  const path = nameOf(departure);
  const { name } = split(path);
  const listing = site.gateway.swift(ADMIN, 'GET', `${BOX}?trash=list&name=${name}`);
  for (const { deletionId } of (await jsonOf<{ objects: { deletionId: string }[] }>(listing)).objects) {
    const [to, target] = view.files.has(path) ? ['&to=restored', `${BOX}restored`] : ['', path];
    const content = await restore(site.fork(view.entries), `name=${name}&deletion=${deletionId}${to}`, target);
    if (content === departure.content) return true;
  }
  return false;
}

/** Returns the content that `path` then has. */
async function restore(fork: Gateway, query: string, path: string): Promise<string> {
  for (let cursor: string | null = ''; cursor !== null; ) {
    const request = fork.swift(ADMIN, 'POST', `${BOX}?trash=restore&expose=true&${query}&cursor=${cursor}`);
    cursor = (await jsonOf<{ next: string | null }>(request)).next;
  }
  return (await fork.swift(ADMIN, 'GET', path)).text;
}
