/** Streams a folder or a selection as a ZIP archive. Each object is authorized when it is read. */
import * as core from '../../../objects/index.ts';
import { visible } from '../../../terminal/text.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { ownTimeOf } from '../search.ts';
import { filenameParameters } from '../temporary-urls.ts';
import type { Reservation } from './memory.ts';
import { ArchiveNames, portableName } from './names.ts';
import { type ZipEntry, zipChunks } from './zip.ts';

/** For the buffers and the listing page of one download. */
export const BASE_BYTES = 4 << 20;
export const TOO_MANY_FILES = 'There are too many files for one archive. Download fewer folders at a time.';
const NOTES = 'ARCHIVE-NOTES.txt';

/** `folder` is relative to the archive, and is empty if the folder needs no entry. */
export type ArchiveItem =
  | { readonly file: core.StoredObject }
  | { readonly folder: string; readonly marker: core.StoredObject | null };

export interface ArchiveSource {
  readonly context: core.RequestContext;
  /** Yields relative names. Those within one folder must follow each other. */
  names(): AsyncIterable<string>;
  /** Returns null if the object is gone or forbidden. Throws if the client's access has ended altogether. */
  open(name: string): Promise<ArchiveItem | null>;
}

/** The resident memory for one entry of the central directory, with its name in the check for collisions. */
const memoryFor = (name: string) => 850 + 3 * Buffer.byteLength(name);

/** Returns the memory that the download needs, or null if that exceeds `maxBytes`. */
export async function measureArchive(source: ArchiveSource, maxBytes: number): Promise<number | null> {
  let bytes = BASE_BYTES;
  for await (const name of source.names()) {
    bytes += memoryFor(name);
    if (bytes > maxBytes) return null;
  }
  return bytes;
}

export function archiveResponse(folder: string, source: ArchiveSource, reserve: () => Reservation): HttpResponse {
  const disposition = `attachment; ${filenameParameters(`${portableName(folder)}.zip`)}`;
  const headers = { 'content-type': 'application/zip', 'content-disposition': disposition };
  return { status: 200, headers, body: streamArchive(source, reserve) };
}

async function* streamArchive(source: ArchiveSource, reserve: () => Reservation) {
  const memory = reserve();
  try {
    memory.use(BASE_BYTES);
    yield* zipChunks(entriesOf(source, memory), () => core.takeTurn(source.context));
  } finally {
    memory.release();
  }
}

async function* entriesOf(source: ArchiveSource, memory: Reservation): AsyncGenerator<ZipEntry> {
  const { wallMs } = source.context;
  const paths = new ArchiveNames();
  const notes: Buffer[] = [];
  const note = (line: string) => {
    memory.use(memoryFor(line));
    notes.push(Buffer.from(`${visible(line)}\r\n`));
  };
  const pathOf = (name: string, wanted: string, isFolder: boolean) => {
    const path = paths.pathOf(wanted, isFolder);
    memory.use(memoryFor(path));
    if (path !== wanted) note(`Renamed: ${JSON.stringify(name)} is ${JSON.stringify(path)}`);
    return path;
  };
  for await (const name of source.names()) {
    const item = await source.open(name);
    if (item === null) note(`Left out, because it was deleted or you may not read it: ${JSON.stringify(name)}`);
    else if ('file' in item) {
      const { file } = item;
      const { bytes } = file;
      yield { path: pathOf(name, name, false), modifiedAtMs: timeOf(file), bytes, content: file.read(0, bytes) };
    } else if (item.folder !== '') {
      const modifiedAtMs = item.marker === null ? wallMs : timeOf(item.marker);
      yield { path: pathOf(name, item.folder, true), modifiedAtMs, bytes: 0, content: [] };
    }
  }
  const bytes = notes.reduce((sum, line) => sum + line.length, 0);
  if (bytes > 0) yield { path: paths.pathOf(NOTES, false), modifiedAtMs: wallMs, bytes, content: notes };
}

const timeOf = (object: core.StoredObject) => Number(ownTimeOf(object.metadata)) * 1000 || object.modifiedAtMs;
