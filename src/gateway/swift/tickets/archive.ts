/** Streams a folder or a selection as a ZIP archive without compression. Each object is authorized when it is read. */
import * as core from '../../../objects/index.ts';
import { ownTimeOf, readableObject } from '../search.ts';
import { ARCHIVE_MEMORY_BYTES, type Reservation } from './archive-memory.ts';
import { ArchiveNames } from './archive-names.ts';
import { type ZipEntry, zipChunks } from './zip.ts';

const PAGE_ROWS = 1000;
/** For the buffers and the listing page of one download. */
const BASE_BYTES = 4 << 20;
const NOTES = 'ARCHIVE-NOTES.txt';

interface Selection {
  readonly folder: string;
  /** Sorted, and relative to the folder. Null selects all of it. */
  readonly names: readonly string[] | null;
}

/**
 * The resident memory for one entry of the central directory, with its name in the check for collisions. Most of it is
 * the overhead of the library's small buffers, and garbage that the growing heap collects later.
 */
const memoryFor = (name: string) => 2650 + 3 * Buffer.byteLength(name);

/** Returns the memory that the download needs, or null if that exceeds the limit. */
export async function measureArchive(context: core.ContainerContext, selection: Selection): Promise<number | null> {
  // A selection without folders needs no listing, which would detect this.
  if (context.found.container === null && !core.isVirtual(context.core, context.resource))
    throw new core.ObjectError('no-container');
  let bytes = BASE_BYTES;
  for await (const name of namesIn(context, selection)) {
    bytes += memoryFor(name);
    if (bytes > ARCHIVE_MEMORY_BYTES) return null;
  }
  if (bytes === BASE_BYTES && selection.folder !== '') throw new core.ObjectError('no-object');
  return bytes;
}

export async function* streamArchive(context: core.ContainerContext, selection: Selection, reserve: () => Reservation) {
  const memory = reserve();
  try {
    memory.use(BASE_BYTES);
    yield* zipChunks(entriesOf(context, selection, memory), () => core.takeTurn(context));
  } finally {
    memory.release();
  }
}

/** Yields relative names. An empty result must not come from a right that has ended since the previous page. */
async function* namesIn(context: core.ContainerContext, { folder, names }: Selection): AsyncGenerator<string> {
  for (const selected of names ?? ['']) {
    if (selected !== '' && !selected.endsWith('/')) {
      yield selected;
      continue;
    }
    const query = { prefix: folder + selected, delimiter: '', limit: PAGE_ROWS };
    for (let marker: string | null = ''; marker !== null; ) {
      const page: core.ListingPage<core.ListedObject> = await core.listObjectPage(await reopen(context), {
        ...query,
        marker,
      });
      for (const row of page.rows) if ('name' in row) yield row.name.slice(folder.length);
      marker = page.last !== null && 'name' in page.last ? page.last.name : null;
    }
  }
}

const reopen = (context: core.ContainerContext) => core.openOther(context, 'browse', context.resource);

async function* entriesOf(
  context: core.ContainerContext,
  selection: Selection,
  memory: Reservation,
): AsyncGenerator<ZipEntry> {
  const paths = new ArchiveNames();
  const notes: Buffer[] = [];
  const note = (line: string) => {
    memory.use(memoryFor(line));
    notes.push(Buffer.from(`${line}\r\n`));
  };
  for await (const name of namesIn(context, selection)) {
    if ((await context.core.authentication.identify(context.credentials.token)) === null)
      throw new core.ObjectError('revoked');
    const object = await readableObject(context, selection.folder + name);
    if (object === null) {
      await reopen(context);
      note(`Left out, because it was deleted or you may not read it: ${JSON.stringify(name)}`);
      continue;
    }
    const folder = await markedFolder(context, object, selection.folder);
    if (folder === '') continue;
    const path = paths.pathOf(folder ?? name, folder !== null);
    memory.use(memoryFor(path));
    if (path !== (folder ?? name)) note(`Renamed: ${JSON.stringify(name)} is ${JSON.stringify(path)}`);
    const modifiedAtMs = Number(ownTimeOf(object.metadata)) * 1000 || object.modifiedAtMs;
    yield { path, modifiedAtMs, content: folder === null ? object.read(0, object.bytes) : null };
  }
  if (notes.length > 0) yield { path: paths.pathOf(NOTES, false), modifiedAtMs: context.wallMs, content: notes };
}

/** Returns the folder for which the object is a marker, an empty name if that needs no entry, and null for a file. */
async function markedFolder(context: core.ContainerContext, object: core.StoredObject, root: string) {
  const { name, bytes, contentType } = object;
  if (bytes > 0) return null;
  if (name.endsWith('/')) return name.slice(root.length);
  if (!/^application\/(x-)?directory\b/.test(contentType)) return null;
  // Other folders can sort between Swift's marker `a` and the names below `a/`.
  const { rows } = await core.listObjectPage(context, { prefix: `${name}/`, delimiter: '', marker: '', limit: 1 });
  return rows.length > 0 ? '' : `${name.slice(root.length)}/`;
}
